"""What happens to the local agent and its work when a server starts with --no-agent."""

from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from common.features.queries.overview import AGENT_LABEL
from common.features.schedules.store import StoredSchedule
from common.features.stage5.teams.projects import DEFAULT_PROJECT
from common.store.tasks import TaskStore
from common.text.formatting import json_object
from stage5_ops.agents.enrollment.identity_store import Identities, Identity
from stage5_ops.base.agent_api.protocol import credential_hash
from stage5_ops.base.store.jobs import JobHash, field_of_jobs
from stage5_ops.base.store.schedules import read_schedules, schedule_ids
from stage5_ops.hosting.server.local_agent.files import read_identity

Labels = Mapping[str, str]
STRANDED = "No other machine can run:"
KEPT_AGENT = (
    "This server also runs tasks. If its machine dies, a job that was running there waits for it, and so does its "
    "schedule, until the job's timeout or `dts agent lost NAME`. Give jobs that may start again elsewhere "
    "`onAgentLost: requeue`, or use --no-agent."
)


def retire(data: Path, store: TaskStore) -> list[str]:
    """Stop expecting the directory's agent until it is enrolled again. Returns `consequences`. Raises Unavailable."""
    notes = consequences(data, store)
    if agent := _enrolled(data, store):
        Identities(store.redis, store.keys).retire(agent.agent)
    return notes


def consequences(data: Path, store: TaskStore) -> list[str]:
    """Return what changes for jobs and schedules without the directory's agent; nothing if it has none."""
    if not (agent := _enrolled(data, store)):
        return []
    own, others = {**agent.labels, AGENT_LABEL: agent.agent}, _other_agents(store, agent.agent)
    stranded, moved = [], []
    for name, definition in _definitions(store):
        wanted = [labels for labels in _wanted_labels(definition) if labels.items() <= own.items()]
        if unmet := [labels for labels in wanted if not any(labels.items() <= other.items() for other in others)]:
            stranded.append(f"{name} ({','.join(map('='.join, unmet[0].items())) or 'any agent'})")
        elif wanted:
            moved.append(name)
    notes = [f"The server's own agent {agent.agent} is removed."]
    if stranded:
        notes.append(
            f"{STRANDED} {', '.join(stranded)}. Change the labels in them, give those labels to another "
            "agent with `dts agent label`, or add one with `dts agent token`."
        )
    if moved:
        notes.append(f"These now run only on other machines, which need their programs and files: {', '.join(moved)}.")
    return notes


def _enrolled(data: Path, store: TaskStore) -> Identity | None:
    local = read_identity(data)
    stored = Identities(store.redis, store.keys).whose(credential_hash(local.credential)) if local else None
    return stored if stored and not stored.revoked else None


def _other_agents(store: TaskStore, own: str) -> Sequence[Labels]:
    """Return the labels of the agents that are running or have joined, unless they are drained or revoked."""
    leases, joined = store.leases(store.agents()), Identities(store.redis, store.keys).all()
    labels = {name: json_object(lease.get("labels", "{}")) for name, lease in leases.items() if lease}
    labels |= {agent.agent: dict(agent.labels) for agent in joined}
    gone = {own, *(agent.agent for agent in joined if agent.revoked)}
    gone |= {name for name, why in store.cordoned_agents().items() if why == "drained"}
    gone |= {name for name, machine in store.ownerships().items() if not machine.serves(DEFAULT_PROJECT)}
    return [labels[name] | {AGENT_LABEL: name} for name in labels.keys() - gone]


def _definitions(store: TaskStore) -> Iterator[tuple[str, Mapping[str, Any]]]:
    for job_id, text in field_of_jobs(store, JobHash.spec_json).items():
        yield f"job {job_id}", json_object(text)
    fields = StoredSchedule.schedule_id, StoredSchedule.spec_json, StoredSchedule.owned_by_job
    for schedule in read_schedules(store, schedule_ids(store), *fields, strict=False):
        if not schedule.owned_by_job:
            yield f"schedule {schedule.schedule_id}", json_object(schedule.spec_json)


def _wanted_labels(definition: Mapping[str, Any]) -> Iterator[Labels]:
    """Yield the labels of each machine that a definition needs, without those that a parameter decides."""
    steps = (definition.get("workflow") or {}).get("tasks") or {"": definition.get("task")}
    for step in steps.values():
        if step and not step.get("job"):
            labels = {name: value for name, value in (step.get("labels") or {}).items() if isinstance(value, str)}
            each = step.get("onEach")
            yield from [labels | {AGENT_LABEL: name} for name in each] if isinstance(each, list) else [labels]

"""Finds the receivers of the events that are not ends: `late`, `approval` and `problem`.

A script reports one with `notable({ event = 'approval', taskId = id, data = { ... } })`, or with workflowId or
scheduleId. Whoever sets `lateAfter` or `approval` has asked for the message, so it goes to the nearest receivers.
"""

import json
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Any

from common.domain.errors import InvalidJob
from common.features.notifications.receivers import Notify, NotifyValue, check_notify, list_receivers
from common.features.schedules.runs import TAG
from common.features.stage5.jobs.origin import Origin
from common.features.stage5.teams.projects import DEFAULT_PROJECT, project_of_name
from common.features.stage5.teams.store import read_projects
from common.store.tasks import TaskStore
from stage5_ops.automation.jobs.store import JobStore
from stage5_ops.base.runs import RunRef

Level = list[Notify]
"""The receivers in one `notify`."""


@dataclass(frozen=True, slots=True)
class Subject:
    """The task, workflow or schedule that an event is about."""

    kind: str
    id: str
    data: Mapping[str, Any]
    """What the message says about it."""
    levels: Sequence[Level]
    """Its own receivers first, then those of what it is a part of."""
    owners: Sequence[str]
    """For each level, the job whose definition names it, or ''. That job's right to a secret counts."""
    project: str = DEFAULT_PROJECT

    def job_of(self, receiver: Notify) -> str:
        """Return the owner of one of its receivers; for a default receiver, its own job."""
        pairs = zip(self.levels, self.owners, strict=True)
        return next(
            (job for level, job in pairs if any(other is receiver for other in level)), self.data.get("job") or ""
        )

    def receivers(self, event: str, defaults: Level) -> Level:
        """Return its nearest receivers of the event; without any, those among the defaults."""
        if event == "rejected":
            # Those who were asked, and those who rely on the run.
            both = (*self.receivers("approval", defaults), *self.receivers("failed", defaults))
            return list({receiver.url: receiver for receiver in both}.values())
        return nearest_receivers(self.levels, event) or nearest_receivers([defaults], event)


def nearest_receivers(levels: Sequence[Sequence[Notify]], event: str) -> Level:
    """Return the nearest receivers that have the event in `on`; without such, the nearest that have `failed`."""
    for wanted in (event, "failed"):
        for level in levels:
            if found := [receiver for receiver in level if wanted in receiver.on]:
                return found
    return []


def parse_receivers(notify: NotifyValue | None) -> Level:
    """Raises ValueError. Its text has no values, unlike that of pydantic, because it is logged."""
    return [Notify.model_validate(receiver) for receiver in list_receivers(check_notify(notify))] if notify else []


def find_subject(store: TaskStore, note: Mapping[str, Any]) -> Subject:
    """Return what a note is about. If that was deleted meanwhile, only the default receivers remain."""
    kind, own_id = (ref.kind, ref.id) if (ref := RunRef.find(note)) else ("schedule", note["scheduleId"])
    data: dict[str, Any] = {f"{kind}Id": own_id}
    notify: list[tuple[NotifyValue | None, str]] = []
    workflow_id = own_id if kind == "workflow" else ""
    schedule_id = own_id if kind == "schedule" else ""
    project_of = partial(project_of_name, projects=read_projects(store.redis, store.keys))
    project = project_of(own_id)
    if kind == "task" and (task := store.get(own_id)):
        project = task.project
        data |= {"name": task.spec.name, "workflow": task.workflow, "job": task.job and task.job.job_id}
        if task.job and note["event"] in ("approval", "rejected"):
            data |= {"params": dict(task.job.params), "startedBy": task.job.started_by}
        notify.append((task.spec.notify, data["job"] or Origin.of(task.trust.origin).notifier))
        workflow_id, schedule_id = task.workflow, _schedule_of(own_id, task.spec.tags)
    run_of = "" if workflow_id else data.get("job")
    if workflow_id and (stored := store.workflows([workflow_id])[0]):
        written, job, project = json.loads(stored.spec_json or "{}"), stored.job_id, stored.project
        data["job"], run_of = data.get("job") or job or None, job
        owner = job or Origin.of(stored.origin_json).notifier
        whole = [(field, owner) for field in (written.get("notify"), *_of_tasks(written))]
        if (note.get("data") or {}).get("scope") == "workflow" and (run := stored.job):
            # The approval is for the whole workflow. The task only names it, and may be a run of another job.
            data |= {"name": run.job_id, "job": run.job_id, "params": dict(run.params), "startedBy": run.started_by}
            notify = whole + notify
        else:
            notify += whole if kind == "workflow" else whole[:1]
        for step in written.get("tasks", {}).values():
            schedule_id = schedule_id or _schedule_of(workflow_id, step.get("tags", {}))
    # The earlier runs of an adopted job stay in `default`.
    jobs = list(dict.fromkeys(job for _, job in notify if job and project_of(job) == project))
    if schedule_id and project_of(schedule_id) == project and (found := store.schedules([schedule_id])[0]):
        written = json.loads(found.spec_json or "{}")
        data |= {"job": written.get("job")} if kind == "schedule" else {"schedule": schedule_id}
        # Anybody can use the id and the tag of a scheduled run, and name its job in a step. That is no run of the job.
        job = written.get("job", "") if kind == "schedule" or written.get("job") == run_of else ""
        notify += [
            (field, job) for field in (written.get("notify"), *(_of_runs(store, written) if kind == "schedule" else ()))
        ]
    # Many jobs name their receivers only there, also for runs that people start.
    notify += [(_job(store, job).get("schedule", {}).get("notify"), job) for job in jobs]
    levels, owners = [parse_receivers(field) for field, _ in notify], [job for _, job in notify]
    if workflow_id and stored and stored.parent and note["event"] in ("approval", "rejected"):
        # A child run may have inherited its approval, and then often has no receivers of its own.
        outer = find_subject(store, {**note, "taskId": stored.parent})
        levels, owners = [*levels, *outer.levels], [*owners, *outer.owners]
    return Subject(kind, own_id, data, levels, owners, project)


def _schedule_of(run_id: str, tags: Mapping[str, str]) -> str:
    schedule_id = tags.get(TAG, "")
    return schedule_id if run_id.startswith(f"{schedule_id}.") else ""


def _of_tasks(workflow: Mapping[str, Any]) -> Iterator[NotifyValue]:
    return (task["notify"] for task in workflow.get("tasks", {}).values() if "notify" in task)


def _job(store: TaskStore, job_id: str) -> Mapping[str, Any]:
    """Return the definition of a job; empty if it is missing or damaged."""
    with suppress(InvalidJob):
        if stored := JobStore(store).get(job_id):
            return stored.job.document()
    return {}


def _of_runs(store: TaskStore, schedule: Mapping[str, Any]) -> list[NotifyValue | None]:
    """Return the `notify` fields that a run of the schedule would have."""
    runs = _job(store, schedule["job"]) if "job" in schedule else schedule
    run = runs.get("task") or runs.get("workflow") or {}
    return [run.get("notify"), *_of_tasks(run)]

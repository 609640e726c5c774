"""Finds the machines that a workflow with `onEach` was meant for, but does not reach."""

import json
from collections.abc import Iterator, Mapping, Sequence

from redis import Redis

from common.features.stage5.run_warnings import LEFT_OUT, REQUIRED, encode_warnings
from common.features.stage5.trust import callers_trust, kinds_refused
from common.features.workflows.expansion import Agent, AgentSelection
from common.features.workflows.workflow import Workflow
from common.redis_client.connect import redis_errors
from common.store.keys import Keys
from common.text.formatting import json_object
from common.text.timestamps import to_seconds_or_none

EXPECTED_FOR = 7 * 86_400
"""For how many seconds an absent agent is expected back, unless it is a joined agent.

The time is limited, because containers leave for good without notice.
"""
OUTAGE = 2.5
"""If no task-api of stage 5 has reached the store for so many seconds, that counts as an outage."""
BACK_WITHIN = 30.0
"""How many seconds a direct agent has to acquire its lease again after an outage."""
SEEN_WITHIN = 10.0
"""A direct agent that was seen at most so many seconds before an outage counts as alive at its beginning."""


def left_out_warnings(
    redis: Redis, keys: Keys, workflow_id: str, workflow: Workflow, each: Mapping[str, AgentSelection]
) -> str:
    """Return a line of the field `warnings` for each machine that a new workflow leaves out. Raises Unavailable.

    The workflow fails at its end because of these lines (`steps_without_machines`).
    """
    away = {
        name: why
        for fan_out in each.values()
        for name, why in fan_out.left_out.items()
        if why in ("gone", "quarantined")
    }
    # Ignore tasks with `when: failure`, because a run that succeeds skips them on all machines.
    tasks = {name: task for name, task in workflow.tasks.items() if task.on_each is True and task.when != "failure"}
    trust, records = workflow.trust or callers_trust(), []
    for agent in expected_agents(redis, keys, list(away)) if away else ():
        steps = [name for name, task in tasks.items() if not agent.refuses(task, task.trust or trust)]
        if steps:
            record = {"kind": LEFT_OUT, "agent": agent.agent_id, "why": away[agent.agent_id], "steps": steps}
            records.append(record | {REQUIRED: [name for name in steps if not tasks[name].allow_failure]})
    # With `run`, the message names the command that adds the machine. A child run can't get one.
    is_child = workflow.job_run and workflow.job_run.cause[:1] == ("parent",)
    return encode_warnings(record if is_child else record | {"run": workflow_id} for record in records)


def returning_agents(redis: Redis, keys: Keys, names: Sequence[str]) -> dict[str, Agent]:
    """Return those of these agents without a lease that have had no time to come back since an outage.

    A joined agent has one lease for that, as with the schedulers. Raises Unavailable.
    """
    if not names:
        return {}
    with redis_errors(), redis.pipeline(transaction=True) as pipe:
        pipe.time()
        pipe.hmget(keys.joined("gateway"), "before", "since", "until")
        pipe.hmget(keys.seen_agents, names)
        pipe.hmget(keys.joined("boots"), names)
        pipe.zrange(keys.joined("leases"), 0, -1, withscores=True)
        (seconds, micros), times, seen, boots, scores = pipe.execute()
    before, since, until = (int(time or 0) / 1000 for time in times)
    # The outage that has just ended, and one whose end no task-api has noted yet.
    outages = [(before, since)] if before and until - since < BACK_WITHIN else []
    if seconds + micros / 1e6 - until > OUTAGE:
        outages.append((until, until))
    expiries, returning = dict(scores), []
    for name, *texts in zip(names, seen, boots, strict=True):
        last, boot = (json_object(text or "") for text in texts)
        if boot:
            if until and until <= max(expiries.get(name, 0) / 1000, since + boot["lease"] / 1000):
                returning.append(name)
        elif not (last.get("joined") or last.get("stopped")):
            seen_at = to_seconds_or_none(last.get("at"))
            if seen_at and any(began - SEEN_WITHIN <= seen_at <= ended + OUTAGE for began, ended in outages):
                returning.append(name)
    return {agent.agent_id: agent for agent in expected_agents(redis, keys, returning)} if returning else {}


def joined_agents(redis: Redis, keys: Keys) -> list[Agent]:
    """Return the names and labels of the agents that have joined and are not revoked. Raises Unavailable."""
    with redis_errors():
        credentials = redis.hvals(keys.joined_agents)
        texts = redis.hmget(keys.agent_credentials, credentials) if credentials else []
    identities = sorted((json.loads(text) for text in texts if text), key=lambda identity: identity["agent"])
    return [agent_of(identity["agent"], identity) for identity in identities if not identity.get("revokedAt")]


def agent_of(name: str, lease: Mapping[str, str], cordon_reason: str = "") -> Agent:
    """Return the agent with this lease."""
    types = [type_ for type_ in lease.get("types", "").split(",") if type_]
    cordon_reason = "revoked" if "revoked" in lease else cordon_reason
    return Agent(name, json.loads(lease.get("labels") or "{}"), types, cordon_reason, kinds_refused(lease))


def expected_agents(redis: Redis, keys: Keys, names: Sequence[str], *, drained_too: bool = False) -> Iterator[Agent]:
    """Yield the named agents that are expected back, as they were last seen. Revoked agents are not.

    Drained agents count only with `drained_too`. Raises Unavailable.
    """
    with redis_errors(), redis.pipeline(transaction=False) as pipe:
        pipe.time()
        pipe.smembers(keys.drained)
        pipe.hmget(keys.seen_agents, names)
        pipe.hmget(keys.joined_agents, names)
        (now, _), drained, seen, credentials = pipe.execute()
        identities = redis.hmget(keys.agent_credentials, [credential or "" for credential in credentials])
    for name, *texts in zip(names, seen, identities, strict=True):
        last, identity = (json.loads(text or "{}") for text in texts)
        recent = now - (to_seconds_or_none(last.get("at")) or 0) < EXPECTED_FOR
        if (drained_too or name not in drained) and (not identity.get("revokedAt") if identity else recent):
            yield agent_of(name, last | {"labels": identity.get("labels")} if identity else last)

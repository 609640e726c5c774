"""Reads for which agents tasks with `onAgentLost: wait` are waiting. scripts/stage5/wait.lua notes them. Internal."""

from redis import Redis

from common.domain.overview import UnreachableAgent
from common.domain.status import Status
from common.store.keys import Keys
from common.transports.redis.client import redis_errors


def unreachable_agents(redis: Redis, keys: Keys) -> list[UnreachableAgent]:
    """Return them; the one that has been away longest comes first. Raises Unavailable."""
    with redis_errors(), redis.pipeline(transaction=False) as pipe:
        for task_id in redis.zrange(keys.unreachable, 0, -1):
            pipe.hmget(keys.task(str(task_id)), "status", "agent", "unreachableSince", "waitUntil")
        found = [fields for fields in pipe.execute(raise_on_error=False) if isinstance(fields, list)]
    agents: dict[str, UnreachableAgent] = {}
    for status, agent, since, until in found:
        if status == Status.RUNNING and since:
            one = agents.setdefault(agent, {"agent": agent, "since": since, "until": "", "tasks": 0})
            one.update({"until": max(one["until"], until or ""), "tasks": one["tasks"] + 1})
    return list(agents.values())

"""Reads what the store knows about agents and schedulers."""

import json
from collections import defaultdict
from collections.abc import Iterable, Sequence
from typing import Any

from common.domain.status import IN_PROGRESS
from common.features.queries.epochs import EpochConflict
from common.features.queries.hold import Hold, read_hold
from common.features.stage5.teams.projects import Ownership
from common.features.stage5.teams.store import read_ownerships
from common.redis_client.connect import redis_errors
from common.store.base import BaseReader


class AgentReader(BaseReader):
    """Reads leases, drains, and which tasks agents hold. Thread-safe; raises Unavailable."""

    def agents(self) -> list[str]:
        """Return the ids of all agents that ever held a lease, sorted."""
        with redis_errors():
            return sorted(map(str, self._redis.smembers(self.keys.known_agents)))

    def seen_agents(self) -> dict[str, dict[str, Any]]:
        """Return when each agent last renewed its lease (`at`), its `host`, and whether it `stopped` by itself."""
        with redis_errors():
            found = self._redis.hgetall(self.keys.seen_agents)
        return {str(agent): json.loads(text) for agent, text in found.items()}

    def ownerships(self) -> defaultdict[str, Ownership]:
        """Return which projects of stage 5 may use each agent. Any name can be looked up."""
        return defaultdict(Ownership, read_ownerships(self._redis, self.keys))

    def led(self) -> bool:
        """Return whether a scheduler has ever led in this store. Schedulers exist from stage 2 on."""
        with redis_errors():
            return bool(self._redis.exists(self.keys.epoch))

    def epoch_conflict(self, epoch: int) -> EpochConflict | None:
        """Return the conflict if the store refuses the current leader, which has this epoch."""
        with redis_errors():
            newest = str(self._redis.get(self.keys.epoch))
        if not newest.isdecimal() or int(newest) <= epoch:
            return None
        return EpochConflict(epoch, int(newest), self.keys.epoch)

    def hold(self) -> Hold | None:
        """Return the hold that keeps a restored system from starting tasks; None if the system is not on hold."""
        return read_hold(self._redis, self.keys)

    def agents_with_tasks(self) -> list[str]:
        """Return the ids of all agents that have tasks according to the tasks' hashes, sorted."""
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            for status in IN_PROGRESS:
                pipe.zrange(self.keys.index(status), 0, -1)
            ids = [str(task_id) for found in pipe.execute() for task_id in found]
            for task_id in ids:
                pipe.hget(self.keys.task(task_id), "agent")
            named = pipe.execute(raise_on_error=False)
        return sorted({agent for agent in named if agent and isinstance(agent, str)})

    def cordoned_agents(self) -> dict[str, str]:
        """Return the agents that get no new tasks: id -> "drained" or "quarantined"."""
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            pipe.time()
            pipe.smembers(self.keys.drained)
            pipe.zrange(self.keys.quarantined, 0, -1, withscores=True)
            (seconds, micros), drained, quarantined = pipe.execute()
        now = 1000 * seconds + micros / 1000
        cordoned = {agent: "quarantined" for agent, until in scored_members(quarantined) if until > now}
        return cordoned | {str(agent): "drained" for agent in drained}

    def last_applied(self) -> dict[str, tuple[str, int]]:
        """Return, for each agent, the boot and the number of its newest status update that a task-manager has
        stored.
        """
        with redis_errors():
            found = self._redis.hgetall(self.keys.applied_updates)
        parsed = {str(agent): str(text).partition(" ") for agent, text in found.items()}
        return {agent: (boot_id, int(number)) for agent, (boot_id, _, number) in parsed.items() if number.isdecimal()}

    def refused(self) -> dict[str, int]:
        """Return how many updates of agents were refused, by answer."""
        with redis_errors():
            found = self._redis.hgetall(self.keys.refused_updates)
        return {str(answer): int(count) for answer, count in found.items()}

    def count_in_flight(self, agent_ids: Sequence[str]) -> list[int]:
        """Return how many tasks each of these agents holds, in the given order."""
        if len(agent_ids) == 1:
            # The leader asks this up to 50 times a second, and a pipeline takes more processor time.
            with redis_errors():
                return [self._redis.zcard(self.keys.in_flight_tasks(agent_ids[0]))]
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            for agent_id in agent_ids:
                pipe.zcard(self.keys.in_flight_tasks(agent_id))
            return pipe.execute()

    def in_flight_ids(self, agent_ids: Sequence[str]) -> list[set[str]]:
        """Return the ids of the tasks that each of these agents holds, in the given order."""
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            for agent_id in agent_ids:
                pipe.zrange(self.keys.in_flight_tasks(agent_id), 0, -1)
            return [set(map(str, ids)) for ids in pipe.execute()]

    def assigned_at(self, agent_ids: Sequence[str]) -> list[dict[str, float]]:
        """Like `in_flight_ids`, with the time of each assignment (ms), which differs for each attempt."""
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            for agent_id in agent_ids:
                pipe.zrange(self.keys.in_flight_tasks(agent_id), 0, -1, withscores=True)
            return [dict(scored_members(reply)) for reply in pipe.execute()]


def scored_members(reply: Iterable[Sequence[Any]]) -> list[tuple[str, float]]:
    """Convert the reply of a ZRANGE with scores."""
    return [(str(member), float(score)) for member, score in reply]

"""GatewayStore: what task-managers read and write in Redis for the requests of joined agents. Internal."""

from collections.abc import Sequence
from typing import NamedTuple

from common.domain.attempt import Attempt
from common.domain.output import MARK_WITHIN
from common.domain.status import Answer
from common.domain.task import Task
from common.store.base import milliseconds
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from common.text.formatting import json_object
from common.text.timestamps import to_ms_or_zero
from common.transports.redis.client import redis_errors
from common.transports.redis.fields import decode_row, names_of
from stage5_ops.agents.presence.keys import GatewayKeys
from stage5_ops.base.store.leases import StoredLease
from stage5_ops.base.store.tasks import StoredTask

SCRIPTS = "stage5_ops.agents.gateway.scripts"


class OutputChunk(NamedTuple):
    """A part of an attempt's output, which begins at byte `offset`."""

    task_id: str
    attempt: int
    boot: str
    offset: int
    data: bytes


class LogSize(NamedTuple):
    """How many bytes a log has, and the `outputLimit` of its task; None if that can't be read."""

    length: int
    limit: int | None


class DesiredState(NamedTuple):
    """The attempts that a boot should start and stop, each as its task's id and its number."""

    assigned: list[tuple[str, int]]
    cancel: list[tuple[str, int]]
    drained: bool


class GatewayStore:
    """Thread-safe; raises Unavailable and Unanswered. Each call is one round trip, and may be repeated."""

    def __init__(self, store: TaskStore) -> None:
        self._redis, self._keys = store.redis, store.keys
        self._scripts = Scripts(store.redis, store.keys, SCRIPTS)

    def lease_and_servers(self, agent: str) -> tuple[StoredLease, list[str]]:
        """Return the fields of a lease that a renewal needs, and the sorted URLs of the servers."""
        fields = StoredLease.boot, StoredLease.length_ms, StoredLease.failing
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            pipe.hmget(self._keys.agent(agent), names_of(fields))
            pipe.hgetall(GatewayKeys(self._keys).servers)
            values, servers = pipe.execute()
        urls = {str(url) for text in servers.values() if (url := json_object(text).get("url"))}
        return StoredLease(decode_row(fields, values)), sorted(urls)

    def take_lease(
        self, agent: str, boot: str, seconds: float, ended: str, fields: Sequence[str | int | float]
    ) -> tuple[Answer, float]:
        """Return the answer of take_lease.lua, and the seconds of the lease. `ended` lists earlier boots, as JSON."""
        keys = self._keys
        used = [keys.agent(agent), keys.known_agents, keys.evicted, keys.agent("")]
        used += [keys.joined_agents, keys.agent_credentials]
        args = [boot, milliseconds(seconds), ended, "ended", ended, *fields]
        answer, length = self._scripts.call("take_lease", agent, used, args)
        return Answer(answer), length / 1000

    def lapsed_at(self, agent: str, seconds: float) -> int:
        """Return the present time (ms) if the agent has neither stopped nor renewed its lease for `seconds`; else 0."""
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            pipe.time()
            pipe.hget(self._keys.seen_agents, agent)
            (whole, micros), entry = pipe.execute()
        now, seen = int(whole * 1000 + micros // 1000), json_object(entry or "{}")
        renewed = to_ms_or_zero(str(seen.get("at", "")))
        return now if 0 < renewed < now - 1000 * seconds and not seen.get("stopped") else 0

    def desired_state(self, agent: str, boot: str) -> DesiredState | None:
        """Return what a boot should do; None if it does not have the lease."""
        keys = self._keys
        used = [keys.agent(agent), keys.held_tasks(agent), keys.drained, keys.task_prefix]
        answer, *state = self._scripts.call("desired_state", agent, used, [boot])
        if answer == Answer.FENCED:
            return None
        assigned, cancel, drained, strays = state
        lease = StoredLease({StoredLease.strays.name: strays})
        return DesiredState(assigned, sorted({*map(tuple, cancel), *lease.strays}), bool(drained))

    def append_output(self, agent: str, chunks: Sequence[OutputChunk]) -> list[tuple[str, int]]:
        """Return the answer of append_output.lua for each chunk, and the length of its log afterwards."""
        keys: list[str] = []
        args: list[str | int | bytes] = [MARK_WITHIN]
        for chunk in chunks:
            keys += [self._keys.task(chunk.task_id), self._keys.log(chunk.task_id, chunk.attempt)]
            args += [chunk.attempt, chunk.boot, chunk.offset, chunk.data]
        return list(self._scripts.call("append_output", agent, keys, args))

    def log_sizes(self, attempts: Sequence[Task | Attempt]) -> list[LogSize]:
        """Return the size of each attempt's log. A damaged log counts as empty."""
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            for attempt in attempts:
                pipe.hget(self._keys.task(attempt.task_id), StoredTask.output_limit.name)
                pipe.strlen(self._keys.log(attempt.task_id, attempt.attempt))
            found = pipe.execute(raise_on_error=False)
        return [
            LogSize(length if isinstance(length, int) else 0, int(limit) if str(limit).isdecimal() else None)
            for limit, length in zip(found[::2], found[1::2], strict=True)
        ]

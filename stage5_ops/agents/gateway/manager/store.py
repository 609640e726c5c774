"""GatewayStore: what task-managers read and write in Redis for the requests of joined agents."""

from collections.abc import Sequence
from typing import NamedTuple

from common.domain.attempt import Attempt
from common.domain.output import MARK_WITHIN
from common.domain.progress import ProgressUpdate
from common.domain.status import Answer
from common.domain.task import Task
from common.redis_client.connect import redis_errors
from common.store.base import milliseconds
from common.store.pipelining import Pipelined
from common.store.progress import encode_progress_argument
from common.store.scripts import ScriptCall, Scripts
from common.store.tasks import TaskStore
from common.text.formatting import json_object
from common.text.timestamps import to_ms_or_zero
from stage5_ops.agents.presence.keys import GatewayKeys
from stage5_ops.agents.presence.store import boot_score
from stage5_ops.base.store.leases import StoredLease

SCRIPTS = "stage5_ops.agents.gateway.scripts"


class OutputChunk(NamedTuple):
    """A part of an attempt's output, which begins at byte `offset`."""

    task_id: str
    attempt: int
    boot: str
    offset: int
    data: bytes
    progress: ProgressUpdate | None = None


class LogSize(NamedTuple):
    """How many bytes a log has, and the `outputLimit` of its task; None if that can't be read."""

    length: int
    limit: int | None


class DesiredState(NamedTuple):
    """The attempts that a boot should start and stop, each as its task's id and its number."""

    assigned: list[tuple[str, int]]
    cancel: list[tuple[str, int]]
    drained: bool
    watched: bool


class GatewayStore:
    """Thread-safe; raises Unavailable and Unanswered. Each call is one round trip, and may be repeated."""

    def __init__(self, store: TaskStore) -> None:
        self._redis, self._keys = store.redis, store.keys
        self._scripts = Scripts(store.redis, store.keys, SCRIPTS)
        self._reading = Scripts(store.redis, store.keys, SCRIPTS, only_read=True)

    def take_lease(
        self, agent: str, boot: str, seconds: float, ended: str, fields: Sequence[str | int | float]
    ) -> Pipelined[tuple[Answer, float]]:
        """Return the answer of take_lease.lua, and the seconds of the lease. `ended` lists earlier boots, as JSON."""
        keys = self._keys
        used = [keys.agent(agent), keys.known_agents, keys.evicted, keys.agent("")]
        used += [keys.joined_agents, keys.agent_credentials, GatewayKeys(keys).by_boot]
        args = [boot, milliseconds(seconds), ended, boot_score(boot), "ended", ended, *fields]
        answer, length = yield ScriptCall(self._scripts, "take_lease", agent, used, args)
        return Answer(answer), length / 1000

    def agent_release(self, agent: str) -> Pipelined[tuple[str, str]]:
        """Return the boot that has the agent's lease, and its release of dts. Each is '' if it is unknown."""
        boot, release = yield ScriptCall(self._reading, "agent_release", "", [self._keys.agent(agent)], [])
        return boot, release

    def lapsed_at(self, agent: str, seconds: float) -> int:
        """Return the present time (ms) if the agent has neither stopped nor renewed its lease for `seconds`; else 0."""
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            pipe.time()
            pipe.hget(self._keys.seen_agents, agent)
            (whole, micros), entry = pipe.execute()
        now, seen = int(whole * 1000 + micros // 1000), json_object(entry or "{}")
        renewed = to_ms_or_zero(str(seen.get("at", "")))
        return now if 0 < renewed < now - 1000 * seconds and not seen.get("stopped") else 0

    def desired_state(self, agent: str, boot: str) -> Pipelined[DesiredState | None]:
        """Return what a boot should do; None if it does not have the lease."""
        keys = self._keys
        used = [keys.agent(agent), keys.in_flight_tasks(agent), keys.drained, keys.task_prefix]
        answer, *state = yield ScriptCall(self._scripts, "desired_state", agent, used, [boot])
        if answer == Answer.FENCED:
            return None
        assigned, cancel, drained, strays, watched = state
        lease = StoredLease({StoredLease.strays.name: strays})
        return DesiredState(assigned, sorted({*map(tuple, cancel), *lease.strays}), bool(drained), bool(watched))

    def append_output(self, agent: str, chunks: Sequence[OutputChunk]) -> Pipelined[list[tuple[str, int]]]:
        """Return the answer of append_output.lua for each chunk, and the length of its log afterwards."""
        keys: list[str] = []
        args: list[str | int | bytes] = [MARK_WITHIN]
        for chunk in chunks:
            keys += [self._keys.task(chunk.task_id), self._keys.log(chunk.task_id, chunk.attempt)]
            args += [chunk.attempt, chunk.boot, chunk.offset, chunk.data, encode_progress_argument(chunk.progress)]
        answers = yield ScriptCall(self._scripts, "append_output", agent, keys, args)
        return list(answers)

    def log_sizes(self, attempts: Sequence[Task | Attempt]) -> Pipelined[list[LogSize]]:
        """Return the size of each attempt's log. A damaged log counts as empty."""
        keys: list[str] = []
        for attempt in attempts:
            keys += [self._keys.task(attempt.task_id), self._keys.log(attempt.task_id, attempt.attempt)]
        sizes = yield ScriptCall(self._reading, "log_sizes", "", keys, [])
        return [LogSize(length, int(limit) if limit.isdecimal() else None) for length, limit in sizes]

"""AgentLimits: no agent can use up the threads, connections or time that others need."""

import resource
import threading
from collections import Counter, defaultdict
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from typing import Any
from weakref import WeakSet

from common.clock import Clock
from stage5_ops.base.agent_api import protocol
from stage5_ops.base.agent_api.artifact_protocol import ARTIFACT_CALLS, LIMITS
from stage5_ops.base.agent_api.capacity import MOST_AGENTS
from stage5_ops.base.agent_api.errors import Overloaded, Refused
from stage5_ops.base.agent_api.protocol import Call

FILES_FOR_AGENT = 4
"""How many connections an agent usually keeps open."""
FILES = 32_768
"""More than the server's connections, so that those to task-managers can always be opened."""
KEPT_CONNECTIONS = 8
"""How many connections of an agent stay open. Further ones are closed after their answer."""


@dataclass(frozen=True, slots=True)
class Lane:
    """Requests that share their limits."""

    name: str
    at_once: int
    """How many requests of one agent are served at the same time."""
    rate: float
    """How many it may send in a second, on average."""
    burst: float
    unit: int
    """A body counts as one more request for each so many bytes."""
    threads: int
    """How many requests of all agents may have a thread at the same time. Only large or slow ones need one."""


LEASES = Lane("leases", 4, 20, 200, 16_384, 128)
POLLS = Lane("polls", 4, 500, 500, 16_384, MOST_AGENTS + 128)
TASKS = Lane("starts and reports", 8, 1000, 1000, 65_536, 256)
OUTPUT = Lane("output and needs", 8, 500, 500, 131_072, 128)
ARTIFACTS = Lane("artifacts", 8, 1000, 1000, 262_144, 64)
LANES = (LEASES, POLLS, TASKS, OUTPUT, ARTIFACTS)
_LANE_OF: dict[Call[Any, Any], Lane] = {
    protocol.LEASE: LEASES,
    protocol.RENEW: LEASES,
    protocol.RELEASE: LEASES,
    protocol.POLL: POLLS,
    protocol.START: TASKS,
    protocol.REPORT: TASKS,
    **dict.fromkeys(ARTIFACT_CALLS, ARTIFACTS),
    # A task may wait for this answer, so it must not queue behind uploads.
    LIMITS: TASKS,
}


def raise_agent_capacity() -> int:
    """Raise this process's limit of open files as far as needed and allowed. Returns how many agents fit."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft == resource.RLIM_INFINITY or soft >= FILES:
        return MOST_AGENTS
    with suppress(ValueError, OSError):
        resource.setrlimit(
            resource.RLIMIT_NOFILE, (FILES if hard == resource.RLIM_INFINITY else min(FILES, hard), hard)
        )
    # A fifth of the files is left for people.
    return min(MOST_AGENTS, resource.getrlimit(resource.RLIMIT_NOFILE)[0] // (FILES_FOR_AGENT + 1))


class AgentLimits:
    """Thread-safe."""

    def __init__(self, clock: Clock) -> None:
        self._clock, self._lock = clock, threading.Lock()
        self._open: Counter[tuple[str, str]] = Counter()
        """Running requests by lane and agent; '' counts those of all agents that have a thread."""
        self._budgets: dict[tuple[str, str], tuple[float, float]] = {}
        """By lane and agent: how many requests it had left, and when."""
        self._connections: defaultdict[str, WeakSet[Any]] = defaultdict(WeakSet)

    @contextmanager
    def serving(self, agent: str, call: Call[Any, Any], size: int, *, in_thread: bool = True) -> Iterator[None]:
        """Count a request with a body of `size` bytes while the block runs. Raises Refused and Unavailable."""
        lane = _LANE_OF.get(call, OUTPUT)
        own, every = (lane.name, agent), (lane.name, "")
        with self._lock:
            if self._open[own] >= lane.at_once:
                raise Refused("RATE_LIMITED", f"{lane.name}: an agent may send {lane.at_once} requests at once")
            if in_thread and self._open[every] >= lane.threads:
                raise Overloaded(f"{lane.name}: this task-api serves too many requests of agents")
            self._spend(lane, own, 1 + size / lane.unit)
            self._open[own] += 1
            self._open[every] += int(in_thread)
        try:
            yield
        finally:
            with self._lock:
                self._open[own] -= 1
                self._open[every] -= int(in_thread)

    def may_keep(self, agent: str, connection: Any) -> bool:
        """Return whether this connection of the agent may stay open after its answer."""
        with self._lock:
            kept = self._connections[agent]
            if connection not in kept:
                kept -= [other for other in kept if other.fileno() < 0]
                if len(kept) < KEPT_CONNECTIONS:
                    kept.add(connection)
            return connection in kept

    def _spend(self, lane: Lane, own: tuple[str, str], cost: float) -> None:
        now = self._clock.monotonic()
        left, since = self._budgets.get(own, (lane.burst, now))
        left = min(lane.burst, left + (now - since) * lane.rate)
        if left < cost:
            raise Refused("RATE_LIMITED", f"{lane.name}: an agent may send {lane.rate:g} requests a second")
        self._budgets[own] = left - cost, now

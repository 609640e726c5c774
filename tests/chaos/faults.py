"""The faults of a running system: the affected member, the kind, the duration, and how to heal it."""

import random
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, Protocol

from redis import Redis

from dts_tools.lab.aliases import LEADER
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.cluster.faults import FAULTS
from dts_tools.lab.errors import LabError, NoSuchMember, StartFailed
from dts_tools.lab.until import until

SERVERS = ("redis", "zookeeper", "kafka")
SHORT_FAULT_SECONDS, LONG_FAULT_LEASES = (0.3, 1.5), (1.2, 2.5)
"""The duration of a fault: seconds, and a multiple of the lease T."""
WITHIN = 60.0


@dataclass(frozen=True, slots=True)
class FaultKind:
    """A kind of fault: the affected member, and what is done to it."""

    role: str
    """A role, `leader`, or the name of a server."""
    verb: str
    """kill, freeze or stop; joined agents have more."""

    def __str__(self) -> str:
        return f"{self.role} {FAULTS[self.verb].done if self.verb in FAULTS else self.verb}"


@dataclass(frozen=True, slots=True)
class InjectedFault:
    """One fault that was injected and healed. Times are seconds since 1970."""

    kind: FaultKind
    member: str
    begun: float
    healed: float


def kinds(cluster: Cluster) -> list[FaultKind]:
    """Return all kinds of faults for this system."""
    roles = [member.role for member in cluster.members()]
    hit = [LEADER, *(role for role in dict.fromkeys(roles) if role != "scheduler")]
    return [FaultKind(role, verb) for role in hit for verb in ("kill", "freeze", "stop")]


class Injector(Protocol):
    def strike(self, kind: FaultKind) -> InjectedFault: ...


class FaultInjector:
    """Injects faults into one cluster, one at a time. `lease` is T."""

    def __init__(self, cluster: Cluster, redis: Redis, rng: random.Random, lease: float) -> None:
        self._cluster, self._redis, self._rng, self._lease = cluster, redis, rng, lease
        self.write_through()

    def strike(self, kind: FaultKind, member: str = "") -> InjectedFault:
        """Inject a fault, wait, heal it, and return its times. By default, it hits any member with that role."""
        member = member or self._whom(kind)
        begun = time.time()
        self._cluster.fault(kind.verb, member)
        self._passed(self._how_long(kind))
        self.heal(member)
        return InjectedFault(kind, member, begun, time.time())

    def heal(self, name: str) -> None:
        """Thaw or restart the affected member, with its data."""
        state = self._cluster.member(name).state
        if state == "frozen":
            # The fence may kill and restart the agent at this moment.
            with suppress(LabError):
                self._cluster.fault("thaw", name)
        elif state in ("dead", "stopped"):
            self._start(name)
        if name == "redis":
            self.write_through()

    def heal_all(self) -> None:
        """Heal all members, servers first."""
        for member in self._cluster.members():
            self.heal(member.name)

    def write_through(self) -> None:
        """Let Redis write to its disk before it answers, so that killing it loses no change that it confirmed."""

        def told() -> bool:
            return bool(self._redis.config_set("appendfsync", "always"))

        until(lambda: _done(told), WITHIN, every=0.05, what="Redis to answer again")

    def _whom(self, kind: FaultKind) -> str:
        if kind.role == LEADER:
            with suppress(NoSuchMember):
                return self._cluster.meant(LEADER)
        role = "scheduler" if kind.role == LEADER else kind.role
        return self._rng.choice([one.name for one in self._cluster.members() if one.role == role])

    def _how_long(self, kind: FaultKind) -> float:
        if kind.verb == "freeze":
            shortest, longest = (times * self._lease for times in LONG_FAULT_LEASES)
        else:
            shortest, longest = SHORT_FAULT_SECONDS
        return self._rng.uniform(shortest, longest)

    def _start(self, name: str) -> None:
        try:
            self._cluster.start(name)
        except StartFailed:
            # On a busy machine, a start may take longer than the lab waits. A member that stays dead is an error.
            until(lambda: self._cluster.member(name).state == "running", WITHIN, what=f"{name} to run again")

    @staticmethod
    def _passed(seconds: float) -> None:
        over = time.monotonic() + seconds
        until(lambda: time.monotonic() >= over, within=seconds + 10)


class FaultLoop:
    """Injects a new fault every few seconds for the given time. Each kind occurs in turn, in random order."""

    def __init__(self, faults: Injector, rng: random.Random, every: tuple[float, float]) -> None:
        self._faults, self._rng, self._every = faults, rng, every
        self.blows: list[InjectedFault] = []

    def rage(self, wanted: Sequence[FaultKind], until_then: Callable[[], bool], told: Callable[[str], Any]) -> None:
        """Run until the time is over. Raises the errors of faults that can't be injected."""
        turn = self._turns(wanted)
        while not until_then():
            due = time.monotonic() + self._rng.uniform(*self._every)
            kind = next(turn)
            told(f"{len(self.blows) + 1}: {kind}")
            self.blows.append(self._faults.strike(kind))
            until(lambda: until_then() or time.monotonic() >= due, self._every[1] + 10, every=0.05)  # noqa: B023

    @property
    def windows(self) -> list[tuple[float, float]]:
        """Return the periods in which something was broken."""
        return [(fault.begun, fault.healed) for fault in self.blows]

    def counts(self) -> Mapping[str, int]:
        """Return how often each kind was injected."""
        found: dict[str, int] = {}
        for fault in self.blows:
            found[str(fault.kind)] = found.get(str(fault.kind), 0) + 1
        return found

    def _turns(self, wanted: Sequence[FaultKind]) -> Iterator[FaultKind]:
        while True:
            order = list(wanted)
            self._rng.shuffle(order)
            yield from order


def _done(ask: Callable[[], bool]) -> bool:
    from redis.exceptions import RedisError

    try:
        return ask()
    except RedisError, OSError:
        return False

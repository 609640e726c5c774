"""LeaseKeeper: renews the lease, which proves that this boot is alive."""

import logging
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Protocol

from common.clock import Clock
from common.domain.errors import DuplicateAgent, Unavailable
from common.process.service import Service

log = logging.getLogger("dts.lease")


class LeaseStore(Protocol):
    """Where an agent keeps its lease. See common.store.leases.Leases, which keeps it in Redis."""

    def take(self, agent: str, boot: str, seconds: float, info: Mapping[str, str | int]) -> bool: ...
    def renew(self, agent: str, boot: str, seconds: float) -> bool: ...
    def release(self, agent: str, boot: str) -> None: ...
    def set_unready(self, agent: str, boot: str, reason: str) -> None: ...
    def server(self) -> str: ...


class Survivor(Protocol):
    """Lets a boot outlive its lease. Only stage 5 has a Survivor, for tasks with `onAgentLost: wait`."""

    def survives(self) -> bool:
        """Return whether the boot goes on although its lease is over. If so, the boot tries to take the lease again."""
        ...

    def renewed(self) -> None:
        """Called each time the lease was renewed, or taken again."""
        ...


@dataclass(frozen=True, slots=True)
class LeaseTiming:
    """The duration of a lease, and the time limits and pauses of its requests, in seconds."""

    seconds: float
    answer_within: float
    """The time limit of a request."""
    renew_after: float
    """The pause after a renewal, whether it succeeded or not."""
    take_after: float = 0.2
    """The pause after the lease could not be taken."""

    @property
    def margin(self) -> float:
        """How long before the end of the lease all tasks must have ended."""
        return min(max(0.5, self.seconds / 10), self.seconds / 3)


@dataclass(frozen=True, slots=True)
class LeaseHolder:
    """The boot that holds a lease, and the information that it publishes."""

    agent: str
    boot: str
    info: Mapping[str, str | int]
    seconds: float
    """The duration of the lease."""


class LeaseKeeper(Service):
    """Takes the lease, renews it, and calls `lost` once if it can't prove any more that it holds the lease.

    `on_deadline` is called with each new deadline: the monotonic time after which no task of this boot may run. The
    deadline is the lease's duration minus a margin, counted from the moment before the request was sent. So it passes
    before other processes see the lease expire. A request takes at most `answer_within` seconds.

    `also` returns the monotonic time until which something else, such as a registration, proves that this boot is
    alive. Schedulers check both the lease and the registration. So if only the lease expires, tasks keep running, and
    the lease is taken again.

    If the lease store decides the duration of the lease, pass `timing`, which returns the current LeaseTiming.
    """

    name = "lease"

    def __init__(
        self,
        leases: LeaseStore,
        holder: LeaseHolder,
        clock: Clock,
        *,
        answer_within: float,
        lost: Callable[[], None],
        on_deadline: Callable[[float], None],
        also: Callable[[], float] = lambda: 0.0,
        timing: Callable[[], LeaseTiming] | None = None,
    ) -> None:
        self._leases, self._holder = leases, holder
        self.survivor: Survivor | None = None
        self._timing = timing or (lambda: LeaseTiming(holder.seconds, answer_within, holder.seconds / 5))
        self._clock, self._lost, self._on_deadline, self._also = clock, lost, on_deadline, also
        self._deadline = 0.0
        self._over = False
        self.killed: Callable[[], bool] = lambda: False
        """Returns whether the agent was killed. If so, `close` lets the lease expire, because a released lease means
        that the agent stopped on purpose.
        """
        self._server = ""

    def acquire(self, pause: Callable[[float], bool]) -> bool:
        """Wait until this boot has the lease, and return True.

        Between two tries, `pause` is called with the seconds to wait. If `pause` returns True, this method gives up and
        returns False. While Redis is unavailable, it keeps waiting.

        The lease of a killed boot expires by itself. If another boot still holds the lease after a whole duration,
        another live process has the same agent id, and DuplicateAgent is raised.
        """
        since = self._clock.monotonic()
        logged = ""
        while not self._taken():
            waiting_for, timing = self._waiting_for, self._timing()
            if self._away:
                since = self._clock.monotonic()
            elif self._clock.monotonic() > since + timing.seconds + timing.margin:
                raise DuplicateAgent(
                    f"another live process is agent {self._holder.agent!r}; "
                    "stop it, or give this one another id with --id"
                )
            if waiting_for != logged:
                logged = waiting_for
                log.warning("waiting: %s", waiting_for)
            if pause(timing.take_after):
                return False
        self._check_server()
        return True

    def step(self) -> float:
        if self._over:
            return 1.0
        sent = self._clock.monotonic()
        trusted = self._trusted()
        late = sent + self._timing().answer_within > trusted
        if late and not self._survives():
            # The answer to another request would come too late.
            self._give_up("it could not be renewed in time")
            return 1.0
        try:
            held = self._renewed(sent)
        except Unavailable:
            # Other services log that Redis is away. Try again, early enough for an answer before the deadline.
            timing = self._timing()
            left = max(0.0, trusted - timing.answer_within - self._clock.monotonic())
            return timing.renew_after if late else min(timing.renew_after, left)
        if not held:
            self._give_up("it has expired, or another boot has it")
            self._check_server()
            return 1.0
        self._hold_from(sent)
        if self.survivor:
            self.survivor.renewed()
        self._check_server()
        return self._timing().renew_after

    def deadline(self) -> float:
        """Return the monotonic time until which tasks may run. Thread-safe."""
        return max(self._deadline, self._also())

    def close(self) -> None:
        if not (self._over or self.killed()):
            try:
                self._leases.release(self._holder.agent, self._holder.boot)
            except Unavailable as error:
                log.warning("could not release the lease, it will expire: %s", error)

    def _taken(self) -> bool:
        sent = self._clock.monotonic()
        self._away = False
        try:
            taken = self._leases.take(self._holder.agent, self._holder.boot, self._holder.seconds, self._holder.info)
        except Unavailable as error:
            self._away, self._waiting_for = True, str(error)
            return False
        if taken:
            self._hold_from(sent)
        self._waiting_for = (
            f"the lease of agent {self._holder.agent!r} is still held; it ends within {self._timing().seconds:g} s"
        )
        return taken

    def _renewed(self, now: float) -> bool:
        holder = self._holder
        if self._leases.renew(holder.agent, holder.boot, holder.seconds):
            return True
        if self._also() <= now + self._timing().answer_within and not self._survives():
            return False
        taken = self._leases.take(holder.agent, holder.boot, holder.seconds, holder.info)
        if taken:
            log.warning("the lease had expired, and was taken again")
        return taken

    def _survives(self) -> bool:
        return self.survivor is not None and self.survivor.survives()

    def _check_server(self) -> None:
        """Log if Redis was restarted or replaced since the last call."""
        try:
            server = self._leases.server()
        except Unavailable:
            return
        if self._server and server != self._server:
            log.warning("Redis was restarted, or a replica took over. Its last changes may be lost")
        self._server = server

    def _hold_from(self, sent: float) -> None:
        timing = self._timing()
        self._deadline = sent + timing.seconds - timing.margin
        self._trusted()

    def _trusted(self) -> float:
        """Return the monotonic time until which tasks may run, and pass that time to `on_deadline`."""
        until = self.deadline()
        self._on_deadline(until)
        return until

    def _give_up(self, why: str) -> None:
        self._over = True
        log.error("lease lost: %s", why, extra={"agent": self._holder.agent, "boot": self._holder.boot})
        self._lost()

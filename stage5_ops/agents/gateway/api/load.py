"""Load: which requests of a task-api are late, and which must give way to them."""

import threading
from collections.abc import Callable
from contextlib import suppress
from enum import IntEnum

from common.clock import Clock
from common.domain.errors import DtsError
from common.process.service import SLEEP_UNTIL_WOKEN, Service


class Priority(IntEnum):
    """The most urgent requests come first."""

    RESULTS = 0
    """Results and renewals."""
    PEOPLE = 1
    STARTS = 2
    OUTPUT = 3


LATE = 0.25
"""A request that waits longer than so many seconds delays those of a lower priority."""
OVERLOADED = 1.0
"""A request that waits longer than so many seconds shows that the server is overloaded."""
REMEMBERED = 2.0
"""For how many seconds such a request counts."""
DELAYS = {Priority.PEOPLE: 0.1, Priority.STARTS: 0.25, Priority.OUTPUT: 1.0}
"""How many seconds a request gives way. Its client sends no further one meanwhile, and no priority starves."""


class Load:
    """Thread-safe."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._late_until = [float("-inf")] * len(Priority)
        self._overloaded_until = float("-inf")
        self.overload_began = threading.Event()

    def record(self, priority: Priority, seconds: float) -> None:
        """Record that a request has waited for so long."""
        until = self._clock.monotonic() + REMEMBERED
        if seconds > LATE:
            self._late_until[priority] = until
        if seconds > OVERLOADED:
            was_overloaded = self.is_overloaded()
            self._overloaded_until = until
            if not was_overloaded:
                self.overload_began.set()

    def delay(self, priority: Priority) -> float:
        """Return how many seconds a request must wait now, because more urgent ones are late."""
        now = self._clock.monotonic()
        if any(now < until for until in self._late_until[:priority]):
            return DELAYS[priority]
        return 0.0

    def give_way(self, priority: Priority) -> None:
        """Block for the `delay` of this priority."""
        if seconds := self.delay(priority):
            self._clock.wait(threading.Event(), seconds)

    def was_late(self, within: float) -> bool:
        """Return whether any request was late within the last so many seconds."""
        last_late = max(self._late_until) - REMEMBERED
        return self._clock.monotonic() < last_late + within

    def is_overloaded(self) -> bool:
        return self._clock.monotonic() < self._overloaded_until


class OverloadReporter(Service):
    """Stores once a second that this task-api is overloaded, for the leader and for `dts status`."""

    name = "overload"

    def __init__(self, load: Load, report: Callable[[], object]) -> None:
        self._load = load
        self._report = report
        self.wakeup = load.overload_began

    def step(self) -> float:
        if not self._load.is_overloaded():
            return SLEEP_UNTIL_WOKEN
        # An outage is reported elsewhere.
        with suppress(DtsError):
            self._report()
        return 1.0

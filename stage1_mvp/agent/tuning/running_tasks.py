"""TunedAttempts: RunningAttempts that wake few threads, and let the services of an idle agent sleep."""

import threading
from collections.abc import Iterable

from common.domain.task import Task
from stage1_mvp.agent.running_tasks import MAX_IN_FLIGHT_PER_SLOT, RunningAttempt, RunningAttempts

SHORT_ATTEMPTS_TIMEOUT = 0.005
"""How long an agent waits for attempts that it expects to be short, in seconds. A request to a server takes about as
long.
"""


class TunedAttempts(RunningAttempts):
    """Wakes a waiting thread only when that is worth it."""

    def __init__(self) -> None:
        super().__init__()
        # One condition for each event, so that an event wakes only the threads that wait for it.
        self._slots_freed = threading.Condition(self._lock)
        self._attempt_added = threading.Condition(self._lock)
        self._slots = 0
        self._slots_expected_free_soon = 0
        """How many slots `expect_short_attempts` expects to be free again soon."""
        self._wanted_slots = 0
        """How many free slots the thread in `wait_for_free_slots` waits for; 0 if no thread waits."""
        self._wakeups: list[threading.Event] = []
        """The events of the services that sleep until the next attempt is added."""

    def add(self, tasks: Iterable[Task]) -> list[RunningAttempt]:
        attempts = super().add(tasks)
        if attempts:
            self._wake_sleeping_services()
        return attempts

    def wait_for_attempt(self, timeout: float) -> bool:
        """Wait up to `timeout` seconds until an attempt is in flight. Returns whether one is."""
        with self._lock:
            return bool(self._attempt_added.wait_for(lambda: self._in_flight, timeout))

    def may_sleep(self, wakeup: threading.Event | None = None) -> bool:
        """Return whether the agent has been without attempts for a while. If so, the next new attempt sets `wakeup`."""
        if not self.is_idle():
            return False
        with self._lock:
            if wakeup and wakeup not in self._wakeups:
                self._wakeups.append(wakeup)
        # An attempt that was added between the first check and now has not set `wakeup`.
        return self.is_idle()

    def wait_for_free_slots(self, slots: int, timeout: float) -> int:
        """Wait up to `timeout` seconds until one of the agent's `slots` is free, and return how many are free."""
        with self._lock:
            self._slots = slots
            # If the tasks that have just started are expected to be short, give them a moment to end.
            if self._slots_expected_free_soon:
                self._wait_until_slots_free(self._slots_expected_free_soon, SHORT_ATTEMPTS_TIMEOUT)
                self._slots_expected_free_soon = 0
            self._wait_until_slots_free(1, timeout)
            return self._free_slots(slots)

    def expect_short_attempts(self) -> None:
        """Announce that the attempts that are added next will probably be short.

        The next `wait_for_free_slots` then waits up to SHORT_ATTEMPTS_TIMEOUT seconds for those attempts to end.
        """
        with self._lock:
            self._slots_expected_free_soon = self._free_slots(self._slots)

    def has_capacity_for(self, count: int) -> bool:
        """Return whether `count` further attempts may start even if no result is stored until then."""
        return len(self._in_flight) + count <= MAX_IN_FLIGHT_PER_SLOT * self._slots

    def _wake_sleeping_services(self) -> None:
        with self._lock:
            self._attempt_added.notify_all()
            while self._wakeups:
                self._wakeups.pop().set()

    def _wait_until_slots_free(self, wanted: int, timeout: float) -> None:
        """Wait up to `timeout` seconds until `wanted` slots are free. The caller holds the lock."""
        self._wanted_slots = wanted
        self._slots_freed.wait_for(lambda: self._free_slots(self._slots) >= wanted, timeout)
        self._wanted_slots = 0

    def _notify_change(self) -> None:
        if self._wanted_slots and self._free_slots(self._slots) >= self._wanted_slots:
            self._slots_freed.notify()
        if self._busy_slots == 0:
            super()._notify_change()

"""Lets the scans of a leader rest while the store has no tasks for them, because each look costs a round trip."""

import threading
import time

from common.domain.status import IN_PROGRESS, Status
from common.process.service import Service
from common.store.reading import TaskReader

POLL_INTERVAL = 0.2
"""Seconds between two checks of the store."""
QUIET_INTERVAL = 2.0
"""The same while it is quiet. New tasks ring the bell, so this only finds those whose ring was lost."""
QUIET_REST = 4.0
"""Seconds between two scans of agents while it is quiet."""
QUIET_AFTER = 3.0
"""After how many seconds without tasks it is quiet."""


class Activity:
    """Whether agents have tasks. Thread-safe.

    Only the leader gives tasks to agents. So if the store has none of these, there will be none until it assigns one.
    """

    def __init__(self, store: TaskReader) -> None:
        self._store, self._lock = store, threading.Lock()
        self._times = 0
        self.under_way = threading.Event()
        """Set while agents may have tasks."""
        self.wakeups: list[threading.Event] = []
        """Set when it is not quiet any more."""
        self._quiet, self._stirred_at = False, time.monotonic()
        self.begin()

    def quiet(self) -> bool:
        """Return whether all tasks have ended a while ago, and the bell has not rung since."""
        return self._quiet

    def stir(self) -> None:
        """Note that there may be tasks or new agents now."""
        with self._lock:
            was_quiet, self._quiet, self._stirred_at = self._quiet, False, time.monotonic()
        if was_quiet:
            for wakeup in self.wakeups:
                wakeup.set()

    def begin(self) -> None:
        """Note that agents may have tasks now."""
        with self._lock:
            self._times += 1
            self.under_way.set()

    def look(self) -> bool:
        """Read the store. Returns whether any task has not ended. Raises Unavailable."""
        before, began = self._times, time.monotonic()
        some = self._store.any_in([Status.PENDING, *IN_PROGRESS])
        if some:
            self.stir()
        if some and self._store.any_in([*IN_PROGRESS]):
            self.under_way.set()
            return True
        with self._lock:
            # Otherwise a task was assigned meanwhile, maybe after the store had answered.
            if self._times == before:
                self.under_way.clear()
                self._quiet = began > self._stirred_at + QUIET_AFTER
        return some


class SkipWhenIdle(Service):
    """Runs a scan only while agents have tasks. `rest`: after how many seconds to check that again."""

    def __init__(self, scan: Service, activity: Activity, rest: float) -> None:
        self.name, self._scan = scan.name, scan
        self._activity, self._rest = activity, rest

    def step(self) -> float:
        return self._scan.step() if self._activity.under_way.is_set() else self._rest

    def close(self) -> None:
        self._scan.close()


class SlowWhenQuiet(Service):
    """Lets a service rest for at least `rest` seconds while it is quiet. The next task ends that rest."""

    def __init__(self, service: Service, activity: Activity, rest: float) -> None:
        self.name, self._service = service.name, service
        self._activity, self._rest = activity, rest
        self.wakeup = service.wakeup or threading.Event()
        activity.wakeups.append(self.wakeup)

    def step(self) -> float:
        rest = self._service.step()
        return max(rest, self._rest) if self._activity.quiet() else rest

    def close(self) -> None:
        self._activity.wakeups = [one for one in self._activity.wakeups if one is not self.wakeup]
        self._service.close()


class WaitingTaskScans(Service):
    """Runs the scans of waiting tasks while there are any. One thread checks that for all scans."""

    name = "due"

    def __init__(self, activity: Activity, promote: Service, expire: Service) -> None:
        self._activity, self._promote, self._expire = activity, promote, expire

    def step(self) -> float:
        if not self._activity.look():
            return POLL_INTERVAL
        try:
            rest = self._promote.step()
        finally:
            # Also if a task with invalid data stops the other scan.
            more = self._expire.step()
        return min(rest, more)

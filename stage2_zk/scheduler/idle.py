"""Lets the scans of a leader rest while the store has no tasks for them, because each check costs a round trip.

The cluster is called quiet when all tasks ended a few seconds ago, and the bell has not rung since.
"""

import threading
import time

from common.domain.status import IN_PROGRESS, Status
from common.features.queries.reader import TaskReader
from common.process.service import Service

POLL_INTERVAL = 0.2
"""Seconds between two checks of the store."""
QUIET_INTERVAL = 2.0
"""Seconds between two checks while the cluster is quiet.

New tasks ring the bell, so these checks only find tasks whose ring was lost.
"""
QUIET_REST = 4.0
"""Seconds between two scans of agents while the cluster is quiet."""
QUIET_AFTER = 3.0
"""After how many seconds without tasks the cluster counts as quiet."""


class Activity:
    """Tracks whether agents have tasks, and whether the cluster is quiet. Thread-safe.

    Only the leader gives tasks to agents. So if the store shows no agent with a task, that stays true until the leader
    assigns a task.
    """

    def __init__(self, store: TaskReader) -> None:
        self._store, self._lock = store, threading.Lock()
        self._times = 0
        self.under_way = threading.Event()
        """Set while agents may have tasks."""
        self.wakeups: list[threading.Event] = []
        """Events that are set when the cluster stops being quiet."""
        self._quiet, self._stirred_at = False, time.monotonic()
        self.begin()

    def quiet(self) -> bool:
        """Return whether all tasks have ended a while ago, and the bell has not rung since."""
        return self._quiet

    def stir(self) -> None:
        """Note that there may be tasks or new agents now. If the cluster was quiet, this wakes the resting services."""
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
        """Update this object from the store. Returns whether any task has not ended yet. Raises Unavailable."""
        before, began = self._times, time.monotonic()
        some = self._store.any_in([Status.PENDING, *IN_PROGRESS])
        if some:
            self.stir()
        if some and self._store.any_in([*IN_PROGRESS]):
            self.under_way.set()
            return True
        with self._lock:
            # If the counter has changed, a task was assigned meanwhile, maybe after the store had answered.
            if self._times == before:
                self.under_way.clear()
                self._quiet = began > self._stirred_at + QUIET_AFTER
        return some


class SkipWhenIdle(Service):
    """Runs a scan only while agents have tasks. While they have none, it checks again every `rest` seconds."""

    def __init__(self, scan: Service, activity: Activity, rest: float) -> None:
        self.name, self._scan = scan.name, scan
        self._activity, self._rest = activity, rest

    def step(self) -> float:
        return self._scan.step() if self._activity.under_way.is_set() else self._rest

    def close(self) -> None:
        self._scan.close()


class SlowWhenQuiet(Service):
    """Lets a service rest for at least `rest` seconds while the cluster is quiet. The next task ends that rest."""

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
    """Runs the promotion and expiry scans while any task has not ended.

    The two scans share one thread and one check.
    """

    name = "due"

    def __init__(self, activity: Activity, promote: Service, expire: Service) -> None:
        self._activity, self._promote, self._expire = activity, promote, expire

    def step(self) -> float:
        if not self._activity.look():
            return POLL_INTERVAL
        try:
            rest = self._promote.step()
        finally:
            # Run the expiry scan even if a task with invalid data has made the promotion scan fail.
            more = self._expire.step()
        return min(rest, more)

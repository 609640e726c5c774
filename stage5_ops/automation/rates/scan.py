"""RateScan: the leader's service that wakes the tasks which wait for a rate."""

import threading

from common.process.service import INTERRUPTIBLE_WAIT, Service
from common.store.tasks import TaskStore
from stage5_ops.automation.rates.store import RateLines


class RateScan(Service):
    """Sleeps until the next task may start. Set `wakeup` when the assigner may have parked a task."""

    name = "rates"

    def __init__(self, store: TaskStore, by: str, wakeup: threading.Event) -> None:
        self._lines = RateLines(store)
        self._by = by
        self._has_lines = False
        self.wakeup: threading.Event = wakeup

    def step(self) -> float:
        wait = self._lines.wake(self._by)
        self._has_lines = wait is not None
        # A longer sleep would miss a step of the store's clock.
        return INTERRUPTIBLE_WAIT if wait is None else min(wait, INTERRUPTIBLE_WAIT)

    def may_idle(self) -> bool:
        return not self._has_lines

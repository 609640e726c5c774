"""Exports for how long the calendars that schedules use are still valid."""

from prometheus_client import CollectorRegistry, Gauge

from common.store.tasks import TaskStore
from stage5_ops.automation.calendars.expiry import utc_day
from stage5_ops.automation.calendars.store import CalendarStore


class CalendarMetrics:
    """Exports what `read` has seen last. One thread calls it."""

    def __init__(self, own: CollectorRegistry, store: TaskStore) -> None:
        about = "Days until the validUntil of a calendar that schedules use; negative after it."
        self._store, self._days_left = store, Gauge("dts_calendar_days_left", about, ["calendar"], registry=own)
        self._known: set[str] = set()

    def read(self) -> None:
        """Read the calendars. Raises Unavailable."""
        found = {calendar.name: calendar.until for calendar in CalendarStore(self._store).in_use()}
        for name in self._known - found.keys():
            self._days_left.remove(name)
        self._known = set(found)
        for name, until in found.items():
            self._days_left.labels(name).set((until - utc_day(self._store.now())).days)

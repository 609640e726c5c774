"""The JSON that the operations on schedules return."""

from typing import Any, TypedDict


class ScheduleDocument(TypedDict, total=False):
    """A schedule in a list. Declare a field here only when code reads it by name."""

    scheduleId: str
    source: str
    cron: str | None
    every: str | None
    timezone: str | None
    calendar: str
    workday: int
    paused: bool | str | None
    workflow: dict[str, Any] | None
    next: list[dict[str, str]]
    trouble: str | None
    lastResult: dict[str, Any] | None

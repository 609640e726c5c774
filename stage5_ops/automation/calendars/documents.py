"""The JSON objects that the operations on calendars return, and the REST API sends."""

from typing import NotRequired, TypedDict

from stage5_ops.automation.calendars.model import Weekday


class CalendarListed(TypedDict):
    """A calendar without its days. `schedules` are those that use it."""

    calendarId: str
    project: NotRequired[str]
    description: str
    weekend: list[Weekday]
    validUntil: str | None
    revision: str
    source: str | None
    createdAt: str
    updatedAt: str
    updatedBy: str
    schedules: list[str]
    warnings: list[str]


class CalendarShown(CalendarListed):
    """A calendar. Its days are a list or, if one has a name, an object with the name of each."""

    holidays: list[str] | dict[str, str]
    workdays: list[str] | dict[str, str]

"""Changes single days of a calendar, for `dts calendar set` and the console."""

from collections.abc import Iterable, Mapping
from datetime import date, timedelta
from typing import Any, Literal, get_args

from common.domain.errors import InvalidCalendar
from common.text.phrases import values_of
from stage5_ops.automation.calendars.model import Calendar

Mark = Literal["holiday", "workday", "usual"]
MARKS: tuple[Mark, ...] = get_args(Mark)


def parse_days(text: str) -> list[date]:
    """Return the days of a date or a range. Raises InvalidCalendar."""
    try:
        return list(Calendar.of({"holidays": [text.strip()]}).holiday_names)
    except InvalidCalendar as error:
        # Without the name of the field.
        raise InvalidCalendar(next(reversed(values_of(str(error))), str(error))) from None


def marked(calendar: Calendar, days: Iterable[date], mark: Mark, name: str = "") -> Calendar:
    """Return the calendar with these days as holidays, as working days, or as their weekday says.

    Raises InvalidCalendar.
    """
    holidays, workdays = dict(calendar.holiday_names), dict(calendar.workday_names)
    for day in days:
        old = {"holiday": holidays.pop(day, ""), "workday": workdays.pop(day, "")}
        if mark == "holiday":
            holidays[day] = name or old[mark]
        elif mark == "workday" and calendar.is_weekend(day):
            workdays[day] = name or old[mark]
    return changed(calendar, holidays=as_ranges(holidays), workdays=as_ranges(workdays))


def changed(calendar: Calendar, **fields: Any) -> Calendar:
    """Return the calendar with other values for these fields of its document. Raises InvalidCalendar."""
    return Calendar.of(calendar.document() | fields)


def as_ranges(names: Mapping[date, str]) -> dict[str, str]:
    """Return the days as in a document. Days in a row with the same name become one range."""
    spans: list[list[date]] = []
    for day in sorted(names):
        if spans and spans[-1][1] + timedelta(days=1) == day and names[spans[-1][1]] == names[day]:
            spans[-1][1] = day
        else:
            spans.append([day, day])
    return {str(first) if first == last else f"{first}/{last}": names[first] for first, last in spans}

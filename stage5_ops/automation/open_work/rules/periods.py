"""The only place where a time becomes a day.

A *period* is a label like `2027-03-01`, or like `2027-03-01T02:00:00Z` if each scheduled time is work of its own.
"""

from collections.abc import Iterable, Mapping
from datetime import UTC, date, datetime, timedelta
from typing import NamedTuple

from common.features.schedules.timetable import load_zone
from common.features.stage5.jobs.parameter_values import RELATIVE_DAYS
from stage5_ops.base.work import DATE


class DayCount(NamedTuple):
    """How a run counts its day: today in a time zone, moved by `shift` days."""

    zone: str
    shift: int = 0


def day_at(time: float, counts: Iterable[DayCount]) -> date:
    """Return the day that a run for this time works on. Of several, it is the earliest."""
    return min(datetime.fromtimestamp(time, load_zone(zone).info).date() + timedelta(shift) for zone, shift in counts)


def first_time_of(day: date, counts: Iterable[DayCount]) -> int:
    """Return the first second for which `day_at` gives this day."""
    midnights = (
        datetime.combine(day - timedelta(shift), datetime.min.time(), load_zone(zone).info) for zone, shift in counts
    )
    return int(max(midnight.timestamp() for midnight in midnights))


def start_in_utc(period: str) -> float:
    """Return the position of a period in the index of records, in seconds since 1970."""
    return datetime.fromisoformat(period).replace(tzinfo=UTC).timestamp()


def items_of(value: object) -> list[object]:
    """Return the items of a parameter that is a list, or else its one value."""
    return list(value) if isinstance(value, list | tuple) else [value]


def shifts_in(value: object) -> list[int]:
    """Return the distance from today of each `today` and `yesterday` in a value."""
    return [RELATIVE_DAYS[item] for item in items_of(value) if isinstance(item, str) and item in RELATIVE_DAYS]


def dates_among(params: Mapping[str, object], names: Iterable[str]) -> list[str]:
    """Return the real dates in some parameters."""
    items = (item for name in names for item in items_of(params.get(name)))
    return [item for item in items if isinstance(item, str) and DATE.fullmatch(item)]


def with_real_dates(value: object, today: date) -> object:
    """Return the value of a date parameter with dates in place of `today` and `yesterday`."""
    if isinstance(value, list | tuple):
        return [with_real_dates(item, today) for item in value]
    shifts = shifts_in(value)
    return str(today + timedelta(shifts[0])) if shifts else value

"""The only place where a time becomes a period.

A *period* is a label like `2027-03-01`, `2027-03` or `2027-03-01T02:00Z`. If each scheduled time is work of its own,
it is that time, like `2027-03-01T02:15:00Z`. Each period has a *day*, which is its column in the table of days.
"""

from collections.abc import Iterable, Mapping
from datetime import date, datetime, timedelta
from math import ceil
from typing import NamedTuple

from common.features.schedules.timetable import load_zone
from common.features.stage5.jobs.periods import PeriodType, Shift, label_at, shift_of, start_of, type_of_label

HOUR = 3600


class DayCount(NamedTuple):
    """How a run counts its period: the current one in a time zone, moved by `shift` periods."""

    zone: str
    shift: int = 0
    type: PeriodType = "date"


def local_time(time: float, zone: str) -> datetime:
    """Return a time, given in seconds since 1970, in a time zone."""
    return datetime.fromtimestamp(time, load_zone(zone).info)


def period_at(time: float, counts: Iterable[DayCount]) -> str:
    """Return the period that a run for this time works on. Of several, it is the earliest."""
    return min(label_at(local_time(time, count.zone), Shift(count.type, count.shift)) for count in counts)


def day_at(time: float, counts: Iterable[DayCount]) -> date:
    """Return the day of `period_at`."""
    return min(date.fromisoformat(day_of(period_at(time, [count]), count.zone)) for count in counts)


def day_of(period: str, zone: str) -> str:
    """Return the day on which a period begins. Only that of an hour depends on the zone."""
    start = start_of(period)
    return str(local_time(start.timestamp(), zone).date() if "T" in period else start.date())


def moved(period: str, periods: int) -> str:
    """Return the hour, day or month that is so many later."""
    return label_at(start_of(period), Shift(type_of_label(period) or "date", periods))


def first_time_in(period: str, counts: Iterable[DayCount]) -> int:
    """Return the first second for which `period_at` gives this period."""
    starts = []
    for count in counts:
        start = start_of(moved(period, -count.shift))
        starts.append(start if count.type == "hour" else start.replace(tzinfo=load_zone(count.zone).info))
    return int(max(start.timestamp() for start in starts))


def first_time_of(day: date, counts: Iterable[DayCount]) -> int:
    """Return the first second for which `day_at` gives this day or a later one."""
    return max(first_time_in(first_period_from(day, count), [count]) for count in counts)


def first_period_from(day: date, count: DayCount) -> str:
    """Return the first period that begins on this day or later."""
    if count.type == "hour":
        midnight = first_time_in(str(day), [DayCount(count.zone)])
        return period_at(ceil(midnight / HOUR) * HOUR, [DayCount("UTC", 0, "hour")])
    return str(day) if count.type == "date" else moved(str(day - timedelta(days=1))[:7], 1)


def hours_of(day: date, zone: str) -> list[str]:
    """Return the hours that begin on a day in a time zone. When its clocks change, those are 23 or 25."""
    count = DayCount(zone, 0, "hour")
    first = first_period_from(day, count)
    end = first_period_from(day + timedelta(days=1), count)
    return [moved(first, number) for number in range(distance(first, end))]


def start_in_utc(period: str) -> float:
    """Return the position of a period in the index of records, in seconds since 1970."""
    return start_of(period).timestamp()


def distance(first: str, other: str) -> int:
    """Return how many hours, days or months `other` is after `first`."""
    start = start_of(first)
    end = start_of(other)
    if type_of_label(first) == "month":
        return 12 * (end.year - start.year) + end.month - start.month
    return (end - start) // (timedelta(hours=1) if "T" in first else timedelta(days=1))


def items_of(value: object) -> list[object]:
    """Return the items of a parameter that is a list, or else its one value."""
    return list(value) if isinstance(value, list | tuple) else [value]


def shifts_in(value: object) -> list[int]:
    """Return the distance from the current period of each word like `yesterday` in a value."""
    return [shift.periods for shift in map(shift_of, items_of(value)) if shift]


def dates_among(params: Mapping[str, object], names: Iterable[str]) -> list[str]:
    """Return the real hours, days and months in some parameters."""
    return [str(item) for name in names for item in items_of(params.get(name)) if type_of_label(item)]

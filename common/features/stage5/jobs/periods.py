"""The values of the parameter types `hour`, `date` and `month`: labels like 2027-03-01, and words like today-3."""

import re
from contextlib import suppress
from datetime import UTC, date, datetime, timedelta
from typing import Literal, NamedTuple

PeriodType = Literal["hour", "date", "month"]
PERIOD_TYPES: tuple[PeriodType, ...] = ("hour", "date", "month")
"""The shortest comes first."""
ZONED_TYPES = ("date", "month")
"""The types whose words count in the time zone of their job."""
LABELS: dict[PeriodType, str] = {
    "hour": "[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:00Z",
    "date": "[0-9]{4}-[0-9]{2}-[0-9]{2}",
    "month": "[0-9]{4}-[0-9]{2}",
}
"""The pattern of each type's values. An hour is in UTC, because a local one can occur twice."""
WORDS: dict[PeriodType, tuple[str, str]] = {
    "hour": ("this-hour", "last-hour"),
    "date": ("today", "yesterday"),
    "month": ("this-month", "last-month"),
}
"""The words for the current period and for the previous one."""
SHIFT = "[-+][1-9][0-9]{0,2}"
"""The pattern of what may follow the word for the current period."""

_CURRENT = {current: period_type for period_type, (current, _) in WORDS.items()}
_PREVIOUS = {previous: period_type for period_type, (_, previous) in WORDS.items()}
_SHIFTED = re.compile(f"({'|'.join(_CURRENT)})({SHIFT})?")
_LABEL = re.compile("|".join(f"(?P<{period_type}>{pattern})" for period_type, pattern in LABELS.items()))


class Shift(NamedTuple):
    """What a word means: `yesterday` is -1 of the type `date`."""

    type: PeriodType
    periods: int


def shift_of(value: object) -> Shift | None:
    """Return the distance of a word like `today-3` from the current period; None for any other value."""
    if not isinstance(value, str):
        return None
    if value in _PREVIOUS:
        return Shift(_PREVIOUS[value], -1)
    found = _SHIFTED.fullmatch(value)
    return Shift(_CURRENT[found[1]], int(found[2] or 0)) if found else None


def type_of_label(value: object) -> PeriodType | None:
    """Return the type of an existing hour, day or month; None for any other value."""
    found = _LABEL.fullmatch(value) if isinstance(value, str) else None
    with suppress(ValueError):
        if found:
            start_of(found[0])
            return next(period_type for period_type in PERIOD_TYPES if found[period_type])
    return None


def label_at(time: datetime, shift: Shift) -> str:
    """Return the period that a word means at this time. Days and months count in the zone of `time`."""
    if shift.type == "hour":
        return f"{(time.astimezone(UTC) + timedelta(hours=shift.periods)).isoformat()[:13]}:00Z"
    if shift.type == "date":
        return str(time.date() + timedelta(shift.periods))
    year, month = divmod(12 * time.year + time.month - 1 + shift.periods, 12)
    return str(date(year, month + 1, 1))[:7]


def start_of(label: str) -> datetime:
    """Return the start of a period. A day or a month gets the zone UTC. Raises ValueError."""
    is_month = len(label) == len("2027-03")
    return datetime.fromisoformat(f"{label}-01" if is_month else label).replace(tzinfo=UTC)


def real_period(value: object, time: datetime) -> object:
    """Return the period that a word means at this time. Any other value stays, and a list is converted item by item."""
    if isinstance(value, list | tuple):
        return [real_period(item, time) for item in value]
    shift = shift_of(value)
    return label_at(time, shift) if shift else value

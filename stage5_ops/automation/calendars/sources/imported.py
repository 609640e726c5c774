"""The result of an import, and how it renews an existing calendar."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import date

from stage5_ops.automation.calendars.editing import as_ranges, changed
from stage5_ops.automation.calendars.model import Calendar


@dataclass(frozen=True, slots=True)
class Imported:
    """A calendar, and what its user should know about it."""

    calendar: Calendar
    notes: list[str]
    working_days: frozenset[date] = frozenset()
    """Days that the source declares as working days. The calendar lists only those on a weekend."""


def renewed(old: Calendar, imported: Imported) -> Imported:
    """Return the imported calendar with the days that only `old` lists, because somebody may have added them."""
    new, notes = imported.calendar, list(imported.notes)
    listed = sorted({*new.holiday_names, *new.workday_names, *imported.working_days})
    kept = sorted({*old.holiday_names, *old.workday_names}.difference(listed))
    holidays = new.holiday_names | {day: old.name_of(day) for day in kept if day in old.holiday_names}
    workdays = {day: old.name_of(day) for day in kept if day in old.workday_names and new.is_weekend(day)}
    if recent := [day for day in kept if day.year >= listed[0].year]:
        notes.append(f"these days are not from this import, and stay: {some(recent)}. --replace drops them")
        if old.valid_until and old.valid_until != new.valid_until:
            notes.append(f"validUntil changes from {old.valid_until} to {new.valid_until}, also for the days that stay")
    until = old.last_valid_day or date.max
    if undone := [day for day in listed if day <= until and old.is_working_day(day) != new.is_working_day(day)]:
        notes.append(f"these days change between working day and day off: {some(undone)}")
    days = {"holidays": as_ranges(holidays), "workdays": as_ranges(new.workday_names | workdays)}
    return Imported(changed(new, description=old.description or new.description, **days), notes)


def some(items: Sequence[object], most: int = 10) -> str:
    """Return the first items for a message, and how many others there are."""
    return ", ".join(map(str, items[:most])) + (f" and {len(items) - most} more" if items[most:] else "")

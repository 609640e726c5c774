"""Builds the calendar of a country from the package `holidays`, which is an extra. Internal."""

from collections.abc import Iterable
from dataclasses import dataclass
from datetime import date
from difflib import get_close_matches
from importlib.metadata import version
from typing import TYPE_CHECKING

from common.domain.errors import InvalidCalendar
from stage5_ops.calendars.editing import as_ranges, changed
from stage5_ops.calendars.model import WEEKDAYS, Calendar

if TYPE_CHECKING:
    from holidays import HolidayBase

SWAPS_WITHIN = 3
"""A country that has swapped days within so many years is expected to do so again."""
MISSING = "importing a country needs the package `holidays`. Install it: pip install 'dts-scheduler[holidays]'"


@dataclass(frozen=True, slots=True)
class Country:
    """Which days to import."""

    code: str
    subdivision: str | None = None
    language: str | None = None


@dataclass(frozen=True, slots=True)
class Imported:
    """A calendar, and what its user should know about it."""

    calendar: Calendar
    notes: list[str]


def import_country(country: Country, first_year: int, this_year: int) -> Imported:
    """Return the calendar from `first_year` on. Raises InvalidCalendar, also if the package is not installed.

    It is valid until the end of the next year. A country that swaps days announces them year by year, and the package
    answers for later years, too, without them. So its calendar is valid only for the years that have swapped days.
    """
    days, release = _load(country, range(min(first_year, this_year - SWAPS_WITHIN), this_year + 3))
    # A day in January or December may belong to the announcement for the neighbouring year.
    swapped = {day.year for day in days.weekend_workdays if 1 < day.month < 12}
    last_year, notes = this_year + 1, []
    if swapped & set(range(this_year - SWAPS_WITHIN, this_year + 3)):
        last_year = min(max(swapped), last_year)
        if last_year <= this_year or last_year + 1 not in swapped:
            notes.append(
                f"holidays {release} knows the swapped days of {days.country} only until the end of {last_year}. "
                "When the next year is announced, run `pip install --upgrade holidays` and import it again"
            )
    # One more year, because after validUntil the fixed holidays are better than none.
    years = range(first_year, max(last_year, this_year) + 2)
    holidays = {day: str(name)[:200] for day, name in days.items() if day.year in years}
    if not any(day.year == this_year for day in holidays):
        raise InvalidCalendar(f"holidays {release} has no days of {days.country} in {this_year}; upgrade the package")
    if estimated := _estimated(country, range(this_year, last_year + 1)):
        notes.append(f"{len(estimated)} holidays are estimates, the first on {min(estimated)}. Check them in time")
    workdays = [day for day in days.weekend_workdays if day.year in years and day.weekday() in days.weekend]
    place = "-".join(filter(None, (days.country, days.subdiv)))
    fields = {
        "description": f"Public holidays of {place}, from the package holidays",
        "holidays": as_ranges({day: name for day, name in holidays.items() if day not in workdays}),
        "workdays": [str(day) for day in workdays],
        "weekend": [WEEKDAYS[number] for number in days.weekend],
        "validUntil": f"{last_year}-12-31",
    }
    return Imported(Calendar.of(fields), notes)


def renewed(old: Calendar, new: Calendar, first_year: int) -> tuple[Calendar, list[str]]:
    """Return `new` with the days that only `old` lists, and a note about those from `first_year` on.

    Somebody may have added them. Days after the old validUntil are dropped, because they were only a forecast.
    """
    until = old.last_valid_day or date.max
    listed = {*new.holiday_names, *new.workday_names}
    kept = sorted(day for day in (*old.holiday_names, *old.workday_names) if day not in listed and day <= until)
    holidays = new.holiday_names | {day: old.name_of(day) for day in kept if day in old.holiday_names}
    workdays = {day: old.name_of(day) for day in kept if day in old.workday_names and new.is_weekend(day)}
    merged = changed(new, holidays=as_ranges(holidays), workdays=as_ranges(new.workday_names | workdays))
    notes = []
    if recent := [str(day) for day in kept if day.year >= first_year]:
        notes.append(f"these days are not from the package, and stay: {_some(recent)}. --replace drops them")
    if undone := [str(day) for day in sorted(listed) if day <= until and old.kind_of(day) != new.kind_of(day)]:
        notes.append(f"the import has set these days, which the calendar had otherwise: {_some(undone)}")
    return merged, notes


def _some(days: list[str]) -> str:
    return ", ".join(days[:10]) + (f" and {len(days) - 10} more" if days[10:] else "")


def _load(country: Country, years: Iterable[int]) -> tuple["HolidayBase", str]:
    try:
        import holidays
    except ImportError:
        raise InvalidCalendar(MISSING) from None
    known, code = holidays.list_supported_countries(), country.code.upper()
    if code not in known:
        near = get_close_matches(code, [one for one in known if len(one) == 2], n=1, cutoff=0.55)
        hint = f"; did you mean {near[0]}?" if near else ""
        raise InvalidCalendar(f"--country: {country.code[:50]!r} is not known. Write a code like CN, DE or US{hint}")
    parts = {one.upper(): one for one in known[code]}
    if country.subdivision and country.subdivision.upper() not in parts:
        raise InvalidCalendar(f"--subdivision: {code} has {', '.join(known[code]) or 'none'}")
    subdivision = parts[country.subdivision.upper()] if country.subdivision else None
    plain = holidays.country_holidays(code)
    if country.language and country.language not in plain.supported_languages:
        raise InvalidCalendar(f"--language: {code} has {', '.join(plain.supported_languages) or 'only one'}")
    # Without a language, the names would depend on the locale of who imports.
    language = country.language or plain.default_language
    return holidays.country_holidays(code, subdivision, years, language=language), version("holidays")


def _estimated(country: Country, years: Iterable[int]) -> list[date]:
    """Return the holidays that depend on a sighting of the moon."""
    import holidays

    english = holidays.country_holidays(country.code.upper(), years=years, language="en_US")
    return [day for day, name in english.items() if "estimated" in name]

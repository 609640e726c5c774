"""Builds the calendar of a country from the package `holidays`, which is an extra. Internal."""

from dataclasses import dataclass, replace
from datetime import date
from difflib import get_close_matches
from importlib.metadata import version
from typing import TYPE_CHECKING
from warnings import catch_warnings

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


def import_country(country: Country, this_year: int, valid_until: date | None = None) -> Imported:
    """Return the calendar from the previous year on. Raises InvalidCalendar, also if the package is not installed.

    By default it is valid until the end of the next year. A country that swaps days announces them year by year, and
    the package answers for later years, too, without them. So its calendar ends with the last year that has some.
    """
    country, release = _checked(country), version("holidays")
    # China swaps days in every year, so it shows how old the package is.
    known = min(this_year, _last_swap(Country("CN"), this_year))
    swapped = _last_swap(country, this_year)
    sure = min(swapped, this_year + 1) if swapped >= known - SWAPS_WITHIN else None
    until = valid_until or date(sure or this_year + 1, 12, 31)
    # One more year, because after validUntil the fixed holidays are better than none.
    years = range(min(this_year - 1, until.year), max(until.year, this_year) + 2)
    days = _load(country, years)
    if not any(day.year == this_year for day in days):
        raise InvalidCalendar(f"holidays {release} has no holidays of {country.code} in {this_year}")
    # Which days make up for a holiday on a weekend is a part of the announcement.
    fixed = _load(country, years, observed=False) if sure else days
    workdays = [day for day in days.weekend_workdays if day.year in years and day.weekday() in days.weekend]
    holidays = {day: str(name)[:200] for day, name in days.items() if day.year <= until.year or day in fixed}
    place = "-".join(filter(None, (country.code, country.subdivision)))
    fields = {
        "description": f"Public holidays of {place}, from the package holidays",
        "holidays": as_ranges({day: name for day, name in holidays.items() if day not in workdays}),
        "workdays": [str(day) for day in workdays],
        "weekend": [WEEKDAYS[number] for number in days.weekend],
        "validUntil": str(until),
    }
    notes = []
    if sure and sure == swapped:
        notes.append(
            f"holidays {release} knows swapped days of {country.code} only until the end of {sure}. When later ones "
            "are announced, run `pip install --upgrade holidays` and import again. "
            "If there are none, give --valid-until"
        )
    english = _load(replace(country, language="en_US"), range(this_year, until.year + 1))
    if estimated := sorted(day for day, name in english.items() if "estimated" in name):
        notes.append(f"{len(estimated)} holidays are estimates, from {estimated[0]} on. Check them when they are near")
    return Imported(Calendar.of(fields), notes)


def renewed(old: Calendar, imported: Imported) -> Imported:
    """Return the imported calendar with the days that only `old` lists, because somebody may have added them."""
    new, notes = imported.calendar, list(imported.notes)
    listed = sorted({*new.holiday_names, *new.workday_names})
    kept = sorted({*old.holiday_names, *old.workday_names}.difference(listed))
    holidays = new.holiday_names | {day: old.name_of(day) for day in kept if day in old.holiday_names}
    workdays = {day: old.name_of(day) for day in kept if day in old.workday_names and new.is_weekend(day)}
    if recent := [day for day in kept if day.year >= listed[0].year]:
        notes.append(f"these days are not from the package, and stay: {_some(recent)}. --replace drops them")
    until = old.last_valid_day or date.max
    if undone := [day for day in listed if day <= until and old.is_working_day(day) != new.is_working_day(day)]:
        notes.append(f"these days change between working day and day off: {_some(undone)}")
    days = {"holidays": as_ranges(holidays), "workdays": as_ranges(new.workday_names | workdays)}
    return Imported(changed(new, description=old.description or new.description, **days), notes)


def _some(days: list[date]) -> str:
    return ", ".join(map(str, days[:10])) + (f" and {len(days) - 10} more" if days[10:] else "")


def _checked(country: Country) -> Country:
    """Return it as the package spells it. Raises InvalidCalendar."""
    try:
        import holidays
        from holidays.registry import COUNTRIES
    except ImportError:
        raise InvalidCalendar(MISSING) from None
    codes = {name.upper(): names[1] for names in COUNTRIES.values() for name in names}
    typed = country.code.upper().replace(" ", "")
    if (code := codes.get(typed)) is None:
        near = get_close_matches(typed, [name for name in codes if len(name) > 3], n=1)
        hint = f"{codes[near[0]]} for {near[0].title()}" if near else "CN, DE or US"
        raise InvalidCalendar(f"--country: {country.code[:50]!r} is not known. Write a code like {hint}")
    plain = holidays.country_holidays(code)
    parts = {one.upper(): one for one in plain.subdivisions}
    if country.subdivision and country.subdivision.upper() not in parts:
        raise InvalidCalendar(f"--subdivision: {code} has {', '.join(parts.values()) or 'none'}")
    if country.language and country.language not in plain.supported_languages:
        raise InvalidCalendar(f"--language: {code} has {', '.join(plain.supported_languages) or 'only one'}")
    # Without a language, the names would depend on the locale of who imports.
    return Country(code, parts.get((country.subdivision or "").upper()), country.language or plain.default_language)


def _load(country: Country, years: range, *, observed: bool = True) -> "HolidayBase":
    import holidays

    return holidays.country_holidays(
        country.code, country.subdivision, years, observed=observed, language=country.language
    )


def _last_swap(country: Country, this_year: int) -> int:
    """Return the last year for which the package has a working day on a weekend; 0 if there is none."""
    with catch_warnings(action="ignore"):
        # It warns of years for which it lacks holidays, but most of these years are not imported.
        days = _load(country, range(2020, this_year + 3)).weekend_workdays
    # A day around New Year may belong to the announcement for the neighbouring year.
    return max((day.year for day in days if (1, 10) < (day.month, day.day) < (12, 20)), default=0)

"""Builds the calendar of a country or an exchange from the package `holidays`, which is an extra."""

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, replace
from datetime import date
from difflib import get_close_matches
from importlib.metadata import version
from typing import TYPE_CHECKING
from warnings import catch_warnings

from common.domain.errors import InvalidCalendar
from stage5_ops.automation.calendars.editing import as_ranges
from stage5_ops.automation.calendars.model import WEEKDAYS, Calendar
from stage5_ops.automation.calendars.sources.imported import Imported, some

if TYPE_CHECKING:
    from holidays import HolidayBase

SWAPS_WITHIN = 3
"""A country that has swapped days within so many years is expected to do so again."""
MISSING = "importing a country needs the package `holidays`. Install it: pip install 'dts-scheduler[holidays]'"
UPGRADE = "run `pip install --upgrade holidays` and import again"
_NOT_OFF = frozenset({"workday", "half_day", "school", "unofficial"})
"""Categories of days on which people work. No note suggests them."""


@dataclass(frozen=True, slots=True)
class Country:
    """Which days to import. `categories` are added to the public holidays."""

    code: str
    subdivision: str | None = None
    language: str | None = None
    categories: tuple[str, ...] = ()
    is_exchange: bool = False


def import_country(country: Country, this_year: int, valid_until: date | None = None) -> Imported:
    """Return the calendar from the previous year on. Raises InvalidCalendar, also if the package is not installed."""
    country = _checked(country)
    last_year, notes = _last_known_year(country, this_year)
    until = valid_until or date(last_year, 12, 31)
    # One more year, because after validUntil the expected holidays are better than none.
    years = range(min(this_year - 1, until.year), max(until.year, this_year) + 2)
    days = _load(country, years)
    if not any(day.year == this_year for day in days):
        raise InvalidCalendar(f"holidays {version('holidays')} has no holidays of {country.code} in {this_year}")
    weekend = [day.weekday() for day in (date(this_year, 12, n) for n in range(1, 8)) if days.is_weekend(day)]
    # An exchange stays closed when its country works on a weekend.
    swapped = () if country.is_exchange else days.weekend_workdays
    workdays = [day for day in swapped if day.year in years and day.weekday() in weekend]
    region = "-".join(filter(None, (country.code, country.subdivision)))
    kinds = " and ".join(("Trading" if country.is_exchange else "Public", *country.categories))
    calendar = Calendar.of(
        {
            "description": f"{kinds} holidays of {region}, from the package holidays",
            "holidays": as_ranges({day: str(name)[:200] for day, name in days.items() if day not in workdays}),
            "workdays": [str(day) for day in workdays],
            "weekend": [WEEKDAYS[number] for number in weekend],
            "validUntil": str(until),
        }
    )
    coming = range(this_year, max(until.year, this_year) + 1)
    return Imported(calendar, [*notes, *_uncertain(country, coming), *_left_out(country, calendar, coming)])


def _last_known_year(country: Country, this_year: int) -> tuple[int, list[str]]:
    """Return the last year for which the package is complete, at most the next one, and notes about that.

    A country that swaps days announces them year by year, and the package answers for later years, too, without them.
    """
    # China swaps days in every year, so it shows how old the package is.
    newest = min(_last_swap(Country("CN"), this_year), this_year + 1)
    known, swapped = min(newest, this_year), _last_swap(country, this_year)
    if not known - SWAPS_WITHIN <= swapped <= this_year + 1:
        return this_year + 1, []
    note = (
        f"holidays {version('holidays')} knows swapped days of {country.code} only until the end of {swapped}. "
        f"When later ones are announced, {UPGRADE}"
    )
    if swapped < known:
        # The package knows a later year, and that has none: Taiwan stopped swapping in 2025.
        return newest, [note]
    return swapped, [f"{note}. If there are none, give --valid-until"]


def _uncertain(country: Country, years: range) -> Iterator[str]:
    """Yield notes about holidays that are not announced yet."""
    english = _load(replace(country, language="en_US"), range(years[0] - 1, years.stop))
    if estimated := sorted(day for day, name in english.items() if "estimated" in name and day.year in years):
        yield f"{len(estimated)} holidays are estimates, from {estimated[0]} on. Check them when they are near"
    counts = Counter(day.year for day in english)
    if year := next((year for year in years if 3 * counts[year] < 2 * counts[year - 1]), None):
        yield (
            f"{year} has only {counts[year]} holidays, and the year before {counts[year - 1]}. "
            f"If more are announced, {UPGRADE}"
        )


def _left_out(country: Country, calendar: Calendar, years: range) -> Iterator[str]:
    """Yield notes about working days of the calendar that are days off in a subdivision or another category."""

    def more_in(other: Country) -> list[str]:
        days = sorted(_load(other, years).items())
        return list(dict.fromkeys(name for day, name in days if calendar.is_working_day(day)))

    plain = _load(country, range(0))
    parts = () if country.subdivision else plain.subdivisions
    if names := Counter(name for part in parts for name in more_in(replace(country, subdivision=part))):
        yield (
            f"days off in parts of {country.code} are left out: {some([name for name, _ in names.most_common()], 5)}. "
            f"To get them, add --subdivision with one of {', '.join(parts)}"
        )
    for category in sorted(set(plain.supported_categories) - _NOT_OFF - {plain.default_category, *country.categories}):
        if more := more_in(replace(country, categories=(category,))):
            yield f"{category} holidays are left out: {some(more, 5)}. To get them, add --category {category}"


def _checked(country: Country) -> Country:
    """Return it as the package spells it. Raises InvalidCalendar."""
    code = _code_of(country)
    plain = _load(Country(code, is_exchange=country.is_exchange), range(0))
    parts = {name.upper(): part for name, part in plain.subdivisions_aliases.items()}
    parts |= {part.upper(): part for part in plain.subdivisions}
    part = parts.get((country.subdivision or "").upper())
    if country.subdivision and not part:
        raise InvalidCalendar(f"--subdivision: {code} has {', '.join(plain.subdivisions) or 'none'}")
    if country.language and country.language not in plain.supported_languages:
        raise InvalidCalendar(f"--language: {code} has {', '.join(plain.supported_languages) or 'only one'}")
    # The category `workday` has memorial days on which people work.
    offered, categories = set(plain.supported_categories) - {"workday"}, set(map(str.lower, country.categories))
    if not categories <= offered:
        raise InvalidCalendar(f"--category: the days off of {code} are in {', '.join(sorted(offered))}")
    # Without a language, the names would depend on the locale of who imports.
    language = country.language or plain.default_language
    return Country(code, part, language, tuple(sorted(categories - {"public"})), country.is_exchange)


def _code_of(country: Country) -> str:
    try:
        from holidays import registry
    except ImportError:
        raise InvalidCalendar(MISSING) from None
    codes = {name.upper(): names[1] for names in registry.COUNTRIES.values() for name in names}
    # Not their first code, because the codes of Euronext differ in their days.
    exchanges = {name.upper(): name for names in registry.FINANCIAL.values() for name in names}
    typed = country.code.upper().replace(" ", "")
    if code := (exchanges if country.is_exchange else codes).get(typed):
        return code
    if country.is_exchange:
        known = ", ".join(sorted(name for names in registry.FINANCIAL.values() for name in names[1:]))
        raise InvalidCalendar(f"--exchange: holidays {version('holidays')} has {known}. For newer ones, {UPGRADE}")
    if typed in exchanges:
        raise InvalidCalendar(f"--country: {typed} is an exchange. Write --exchange {typed}")
    near = get_close_matches(typed, [name for name in codes if len(name) > 3], n=1)
    hint = f"{codes[near[0]]} for {near[0].title()}" if near else "CN, DE or US"
    raise InvalidCalendar(f"--country: {country.code[:50]!r} is not known. Write a code like {hint}")


def _load(country: Country, years: range) -> HolidayBase:
    import holidays

    load = holidays.financial_holidays if country.is_exchange else holidays.country_holidays
    categories = ("public", *country.categories)
    # It warns of years for which it lacks holidays, also if they are not imported. `_uncertain` reports those that are.
    with catch_warnings(action="ignore"):
        return load(country.code, country.subdivision, years, language=country.language, categories=categories)


def _last_swap(country: Country, this_year: int) -> int:
    """Return the last year for which the package has a working day on a weekend; 0 if there is none."""
    loaded = _load(country, range(2020, this_year + 3))
    # An exchange closes on the days that its country announces.
    if country.is_exchange and (home := getattr(loaded.parent_entity, "country", None)):
        return _last_swap(Country(home), this_year)
    # A day around New Year may belong to the announcement for the neighbouring year.
    return max((day.year for day in loaded.weekend_workdays if (1, 10) < (day.month, day.day) < (12, 20)), default=0)

"""Importing a country. The years are those that every supported release of `holidays` knows, or follow from it."""

import re
import sys
from datetime import date

import holidays
import pytest

from common.domain.errors import InvalidCalendar
from stage5_ops.automation.calendars.editing import marked
from stage5_ops.automation.calendars.sources.countries import Country, import_country
from stage5_ops.automation.calendars.sources.imported import renewed

pytestmark = pytest.mark.long

CHINA = Country("cn")


def test_china_has_its_working_saturdays_and_names_in_any_locale(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("LANGUAGE", "en_US")
    calendar = import_country(CHINA, 2024).calendar
    assert (calendar.valid_until, calendar.kind_of(date(2024, 10, 12))) == ("2025-12-31", "workday")
    assert (calendar.is_working_day(date(2024, 10, 7)), calendar.name_of(date(2024, 10, 1))) == (False, "国庆节")


@pytest.mark.parametrize("later", [0, 1, 8])
def test_china_is_valid_only_for_the_years_whose_swapped_days_the_package_knows(later: int) -> None:
    known = max(day.year for day in holidays.country_holidays("CN", years=range(2024, 2060)).weekend_workdays)
    imported = import_country(CHINA, known + later)
    assert imported.calendar.valid_until == f"{known}-12-31"
    assert f"only until the end of {known}" in imported.notes[0]
    assert not imported.calendar.is_working_day(date(known + later + 1, 10, 1))


def test_other_countries_are_valid_until_the_end_of_the_next_year_or_as_given() -> None:
    bavaria = import_country(Country("Germany", "by", "en_US", ("catholic",)), 2024)
    assert (bavaria.calendar.valid_until, bavaria.notes) == ("2025-12-31", [])
    assert bavaria.calendar.name_of(date(2025, 1, 6)) == "Epiphany"
    longer = import_country(Country("DE"), 2024, date(2030, 6, 30)).calendar
    assert (longer.valid_until, longer.kind_of(date(2030, 5, 1))) == ("2030-06-30", "holiday")


def test_a_country_brings_its_weekend_and_says_which_holidays_are_estimates() -> None:
    imported = import_country(Country("BH"), 2050)
    assert (imported.calendar.weekend, "are estimates" in imported.notes[0]) == (["FRI", "SAT"], True)


@pytest.mark.parametrize(
    ("whole", "day", "note"),
    [
        (Country("GB", "England"), date(2025, 4, 21), "Easter Monday.* add --subdivision with one of ENG, NIR"),
        (Country("JP", categories=("Bank",)), date(2025, 1, 2), "add --category bank"),
        (Country("BR", categories=("optional",)), date(2025, 3, 4), "Carnaval.* add --category optional"),
    ],
)
def test_a_note_names_days_that_are_left_out_and_the_option_that_adds_them(
    whole: Country, day: date, note: str
) -> None:
    for country, left_out in ((Country(whole.code), True), (whole, False)):
        imported = import_country(country, 2024)
        assert imported.calendar.is_working_day(day) is left_out
        assert bool(re.search(note, "\n".join(imported.notes))) is left_out
        assert imported.calendar.kind_of(date(2025, 1, 1)) == "holiday"


def test_a_country_that_stopped_swapping_is_not_expired_and_has_all_days_of_the_package() -> None:
    taiwan = import_country(Country("TW"), 2026).calendar
    assert str(taiwan.valid_until) >= "2026-12-31"
    assert not any(map(taiwan.is_working_day, holidays.country_holidays("TW", years=(2026, 2027))))


def test_a_subdivision_can_have_its_own_weekend() -> None:
    assert import_country(Country("MY", "02"), 2025).calendar.weekend == ["FRI", "SAT"]


def test_an_exchange_has_its_own_holidays_and_never_opens_on_a_weekend() -> None:
    nyse = import_country(Country("nyse", is_exchange=True), 2024).calendar
    assert (nyse.name_of(date(2025, 4, 18)), nyse.is_working_day(date(2025, 11, 11))) == ("Good Friday", True)
    # The lowest release of the package lacks these.
    for code in {"XSHG", "XTAI"}.intersection(holidays.list_supported_financial()):
        imported = import_country(Country(code, is_exchange=True), 2026)
        assert (imported.calendar.workdays, "swapped days" in imported.notes[0]) == ([], True)


def test_a_later_import_keeps_added_days_and_names_those_that_it_changes() -> None:
    old = marked(import_country(Country("DE"), 2024).calendar, [date(2026, 7, 1)], "holiday", "Company day")
    new = renewed(marked(old, [date(2025, 5, 1)], "workday"), import_country(Country("DE"), 2025))
    assert (new.calendar.valid_until, new.calendar.name_of(date(2026, 7, 1))) == ("2026-12-31", "Company day")
    assert new.calendar.kind_of(date(2023, 5, 1)) == new.calendar.kind_of(date(2025, 5, 1)) == "holiday"
    assert ("stay: 2026-07-01." in new.notes[-3], new.notes[-1].endswith("day off: 2025-05-01")) == (True, True)


@pytest.mark.parametrize(
    ("country", "error"),
    [
        (Country("Chinna"), "like CN for China"),
        (Country("DE", "XX"), "DE has BB"),
        (Country("CN", None, "x"), "en_US"),
        (Country("nyse"), "Write --exchange NYSE"),
        (Country("US", is_exchange=True), "XNYS"),
        (Country("TW", categories=("workday",)), "TW are in government, "),
    ],
)
def test_an_unknown_place_or_language_is_refused_with_the_known_ones(country: Country, error: str) -> None:
    with pytest.raises(InvalidCalendar, match=error):
        import_country(country, 2024)


def test_without_the_package_the_error_says_how_to_install_it(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "holidays", None)
    with pytest.raises(InvalidCalendar, match=r"pip install 'dts-scheduler\[holidays\]'"):
        import_country(CHINA, 2024)

"""Which days a calendar selects, how it explains the others, and which calendars are refused."""

from datetime import date, timedelta
from typing import Any

import pytest

from common.domain.errors import InvalidCalendar, InvalidSchedule
from common.features.schedules.documents import preview_document
from common.features.schedules.timetable import Timetable
from common.features.schedules.timing import parse_time
from stage5_ops.automation.calendars.editing import marked, parse_days
from stage5_ops.automation.calendars.model import Calendar
from stage5_ops.automation.calendars.working_days import WorkingDays
from tests.stage5.automation.calendars.conftest import CHINA

pytestmark = pytest.mark.long


def preview(after: str = "2027-09-24", count: int = 5, days: Any = None, **fields: Any) -> dict[str, Any]:
    calendar = WorkingDays("cn", "1", Calendar.of(CHINA if days is None else days))
    timetable = Timetable.of({"cron": "0 9 * * *", "calendar": "cn"} | fields).loaded(lambda _: calendar)
    found = preview_document(timetable, parse_time(f"{after}T00:00Z"), count)
    return found | {
        "days": [one["local"][5:10] for one in found["next"]],
        "skipped": [" ".join(one.values()) for one in found["skippedDays"]],
    }


def test_a_schedule_runs_on_working_weekend_days_and_says_why_it_skips_others() -> None:
    found = preview(count=9)
    assert found["days"] == ["09-24", "09-26", "09-27", "09-28", "09-29", "09-30", "10-08", "10-09", "10-11"]
    assert found["skipped"] == [
        "2027-09-25 weekend",
        "2027-10-01 holiday: National Day 2027-10-07",
        "2027-10-10 weekend",
    ]
    assert found["warnings"] == []


def test_the_day_is_that_of_the_schedules_zone() -> None:
    found = preview("2027-09-30", 1, cron="0 1 * * *", timezone="Asia/Shanghai")
    assert found["next"] == [{"utc": "2027-10-07T17:00:00Z", "local": "2027-10-08T01:00:00+08:00"}]
    found = preview("2027-10-01", 1, cron="0 23 * * *", timezone="America/Los_Angeles")
    assert found["next"] == [{"utc": "2027-10-01T06:00:00Z", "local": "2027-09-30T23:00:00-07:00"}]


def test_a_working_day_that_begins_with_a_change_of_the_clock_has_its_first_run() -> None:
    # In Santiago, 5 September 2027 begins at 01:00.
    days = {"workdays": ["2027-09-05"]}
    found = preview("2027-09-04", 1, days, cron="0 0 * * *", timezone="America/Santiago")
    assert found["next"][0]["local"] == "2027-09-05T01:00:00-03:00"


def test_an_interval_pauses_for_the_holidays() -> None:
    assert preview("2027-10-01", 1, cron=None, every="1s")["next"][0]["utc"] == "2027-10-08T00:00:00Z"


@pytest.mark.parametrize(
    ("workday", "days"),
    [(1, ["10-08", "11-01"]), (2, ["10-09", "11-02"]), (-1, ["09-30", "10-29"]), (-5, ["09-26", "10-25"])],
)
def test_workday_selects_one_working_day_of_each_month(workday: int, days: list[str]) -> None:
    assert preview(count=2, workday=workday)["days"] == days


def test_a_preview_says_which_holiday_moves_the_first_working_day() -> None:
    assert preview(count=1, workday=1)["skipped"] == [
        "2027-09-24 not working day 1 of the month 2027-09-30",
        "2027-10-01 holiday: National Day 2027-10-07",
    ]
    found = preview("2027-10-01", 1, workday=20)
    assert (found["days"], found["skipped"][0]) == (
        ["11-26"],
        "2027-10-01 the month has fewer than 20 working days 2027-10-31",
    )


def test_the_weekend_may_be_other_days_or_all() -> None:
    assert preview(count=2, days={"weekend": ["sat", "FRI"]})["days"] == ["09-26", "09-27"]
    only_listed = {"weekend": "MON TUE WED THU FRI SAT SUN", "workdays": ["2027-12-01", "2040-03-05"]}
    assert preview(days=only_listed)["days"] == ["12-01", "03-05"]


@pytest.mark.parametrize("fields", [{"cron": "0 9 * * SUN"}, {"workday": 31}, {"cron": "0 0 29 2 */7"}])
def test_a_schedule_that_never_meets_a_working_day_has_no_times(fields: dict[str, Any]) -> None:
    found = preview("2027-10-01", **fields)
    assert (found["days"], bool(found["skipped"])) == ([], True)


@pytest.mark.parametrize(
    ("fields", "day"),
    [
        ({"cron": "0 9 * * 1-5"}, "2027-09-26 (SUN)"),
        ({"cron": "0 9 * * 0-5"}, "2027-10-09 (SAT)"),
        ({"cron": "0 9 1 * *", "workday": 1}, "2027-10-08 (FRI)"),
        ({"cron": "0 9 * * MON"}, None),
        ({"cron": ["0 9 * * 1-5", "0 12 * * SAT,SUN"]}, None),
        ({"cron": "0 9 * 1,4,7,10 *", "workday": 1}, None),
    ],
)
def test_an_expression_that_leaves_out_working_days_by_mistake_gets_a_warning(
    fields: dict[str, Any], day: str | None
) -> None:
    warnings = [text for text in preview(count=1, **fields)["warnings"] if "does not run" in text]
    assert [f"working day {day}" in text for text in warnings] == [True] * bool(day)


def test_warnings_begin_30_days_before_the_end_and_runs_go_on_after_it() -> None:
    assert preview("2027-11-30", 1)["warnings"] == []
    assert "is valid only until 2027-12-31" in preview("2027-12-01", 1)["warnings"][0]
    assert "times after 2027-12-31 may be wrong" in preview(workday=1)["warnings"][0]
    after = preview("2028-01-01", 1)
    assert (after["days"], "expired after 2027-12-31" in after["warnings"][0]) == (["01-03"], True)


def test_times_begin_in_1970_and_end_before_the_dates_do() -> None:
    assert preview("0001-01-01", 1)["next"][0]["utc"] == "1970-01-01T09:00:00Z"
    assert preview("9999-12-31", timezone="Asia/Shanghai")["next"] == []
    assert Timetable.of({"cron": "0 9 * * *"}).timing.next(parse_time("9999-12-30T00:00Z")) is None


def test_a_calendar_that_is_not_loaded_gives_no_times() -> None:
    with pytest.raises(TypeError, match="not loaded"):
        Timetable.of({"cron": "0 9 * * *", "calendar": "cn"}).timing.next(0)


@pytest.mark.parametrize(
    ("fields", "error"),
    [
        ({"holidays": ["2027-02-30"]}, "holidays.0: '2027-02-30' is neither a date"),
        ({"holidays": {"1.5.2027": "May"}}, "'1.5.2027' is neither a date"),
        ({"holidays": [{"date": "2027-01-01"}]}, "holidays: write a list of dates"),
        ({"holidays": {"2027-01-01": "a\x1b[2J"}}, "control characters"),
        ({"holidays": ["1970-01-01/2199-01-01"]}, "more than 5,000 days"),
        ({"holidays": ["2027-10-01/2027-10-09"], "workdays": ["2027-10-09"]}, "2027-10-09 is also in holidays"),
        ({"workdays": ["2027-10-08"]}, r"2027-10-08 \(FRI\) is a working day anyway"),
        ({"weekend": [6]}, "weekend.0: .*'SUN'"),
        ({"validUntil": "2027-01-01/2027-12-31"}, "validUntil: write one date"),
        ({"holiday": []}, "did you mean 'holidays'"),
    ],
)
def test_a_wrong_calendar_is_refused_with_the_field(fields: dict[str, Any], error: str) -> None:
    with pytest.raises(InvalidCalendar, match=error):
        Calendar.of(fields)


@pytest.mark.parametrize(
    ("fields", "error"),
    [({"workday": 1}, "needs `calendar`"), ({"calendar": "cn", "workday": 0}, "-1 the last"), ({"workday": 32}, "31")],
)
def test_a_wrong_workday_is_refused(fields: dict[str, Any], error: str) -> None:
    with pytest.raises(InvalidSchedule, match=error):
        Timetable.of({"cron": "0 9 * * *"} | fields)


def test_marking_a_day_splits_its_range_and_keeps_the_names() -> None:
    saturday = date(2027, 10, 2)
    changed = marked(Calendar.of(CHINA), [saturday, saturday + timedelta(days=2)], "workday")
    assert changed.holidays == dict.fromkeys(["2027-10-01", "2027-10-03", "2027-10-05/2027-10-07"], "National Day")
    assert changed.workdays == ["2027-09-26", "2027-10-02", "2027-10-09"]
    assert marked(changed, parse_days("2027-09-01/2027-10-31"), "usual").document() == {"validUntil": "2027-12-31"}

"""`onDayOff` moves the runs of a day off to a working day."""

from datetime import date, datetime, timedelta
from itertools import takewhile
from random import Random
from typing import Any

import pytest

from common.domain.errors import InvalidSchedule
from common.features.schedules.timetable import Timetable
from common.features.upgrades.versions import FEATURES, STAGE_5_FEATURES
from stage5_ops.automation.calendars.model import WEEKDAYS, Calendar
from stage5_ops.automation.calendars.working_days import WorkingDays
from tests.stage5.automation.calendars.conftest import System
from tests.stage5.automation.calendars.test_days import preview

pytestmark = pytest.mark.long

FIFTH = {"cron": "0 9 5 * *", "onDayOff": "next"}


@pytest.mark.parametrize(
    ("fields", "days"),
    [
        ({}, "10-08 11-05 12-06"),
        ({"after": "2027-10-07"}, "10-08 11-05 12-06"),
        ({"onDayOff": "previous"}, "09-30 11-05 12-03"),
        ({"onDayOff": "skip"}, "11-05 01-05 04-05"),
        ({"cron": "0 9 25 * *"}, "09-26 10-25 11-25"),
        ({"cron": "0 9 L * *"}, "09-30 11-01 11-30"),
        ({"cron": "0 9 1,5,8 * *"}, "10-08 11-01 11-05"),
        ({"cron": ["0 17 1 * *", "0 9 5 * *"]}, "10-08 10-08 11-01"),
        ({"except": ["2027-10-08", "2027-12-05"]}, "10-09 11-05 01-05"),
        ({"from": "2027-10-06T00:00Z", "until": "2027-12-05T23:00Z"}, "10-08 11-05"),
        ({"cron": None, "every": "14d"}, "10-08 10-21 11-04"),
        ({"days": {"weekend": list(WEEKDAYS)}}, ""),
    ],
)
def test_a_run_moves_to_a_working_day(fields: dict[str, Any], days: str) -> None:
    assert preview(count=3, **FIFTH | fields)["days"] == days.split()


def test_the_preview_names_the_new_day_and_warns_of_a_month_without_a_run() -> None:
    def first(rule: str | None) -> dict[str, Any]:
        return preview(count=1, cron="0 9 5 * *", onDayOff=rule)

    assert first("next")["skipped"] == ["2027-10-05 holiday: National Day; moved to 2027-10-08"]
    assert first("previous")["skipped"] == ["2027-10-05 holiday: National Day; moved to 2027-09-30"]
    assert first(None)["warnings"][0].startswith("2027-10-05 is a day off, so that month has no run")
    assert first("skip")["warnings"] == first("next")["warnings"] == []


def test_a_moved_run_keeps_its_local_time_when_the_clocks_change() -> None:
    found = preview("2027-03-02", 1, cron="30 2 28 * *", timezone="Europe/Berlin", onDayOff="next")
    assert found["next"][0]["local"] == "2027-03-29T02:30:00+02:00"


@pytest.mark.parametrize(("rule", "step"), [("next", 1), ("previous", -1)])
def test_times_equal_those_of_a_walk_through_the_days_wherever_the_search_begins(rule: str, step: int) -> None:
    random, days = Random(1), [date(2026, 11, 1) + timedelta(number) for number in range(500)]
    calendar = Calendar.of({"holidays": random.sample(days, 200)})
    fields = {"cron": "0 0,23 1,2,15,31 * *", "timezone": "America/New_York", "calendar": "c", "onDayOff": rule}
    timing = Timetable.of(fields).loaded(lambda _: WorkingDays("c", "1", calendar)).timing
    expected = set()
    for planned in (day for day in days if day.day in (1, 2, 15, 31)):
        day = next(filter(calendar.is_working_day, (planned + timedelta(step * number) for number in range(99))))
        local = (datetime(day.year, day.month, day.day, hour, tzinfo=timing.zone.info) for hour in (0, 23))
        expected |= {int(moment.timestamp()) for moment in local}
    first, end = timing.start_of(date(2027, 1, 1)), timing.start_of(date(2028, 1, 1))
    assert list(takewhile(end.__gt__, timing.times(first))) == sorted(time for time in expected if first < time < end)
    for after in range(first, end, 17 * 3600):
        assert timing.next(after) == min(time for time in expected if time > after)


@pytest.mark.parametrize("fields", [{"calendar": None}, {"workday": 1}, {"cron": None, "every": "1h"}])
def test_a_rule_without_an_effect_is_refused(fields: dict[str, Any]) -> None:
    with pytest.raises(InvalidSchedule, match="onDayOff: "):
        preview(**FIFTH | fields)


def test_a_moved_run_fires_once_and_follows_a_longer_holiday(system: System) -> None:
    system.put_schedule(**FIFTH)
    system.scan("10-05T09:00", "10-06T09:00")
    system.put_calendar(holidays=["2027-10-01/2027-10-08"])
    system.scan("10-06T09:01", "10-08T09:00", "10-09T09:00", "10-11T09:00", "11-05T09:00")
    assert (system.outcomes(), system.schedule()["onDayOff"]) == (["fired 10-09T09:00", "fired 11-05T09:00"], "next")


def test_a_change_that_repeats_or_loses_a_run_warns_and_its_advice_works(system: System) -> None:
    def warnings(*holidays: str) -> str:
        done = system.calendars.put_calendar("cn", {"holidays": list(holidays), "validUntil": "2030-01-01"}, "ann")
        return "".join((done.document or {})["warnings"])

    system.put_schedule(**FIFTH)
    assert warnings() == ""
    system.scan("10-05T09:00", "10-05T12:00")
    assert warnings("2027-11-05") == ""
    assert "runs again on 2027-10-06. To prevent that, add 2027-10-05 to `except`" in warnings("2027-10-05")
    assert warnings("2027-10-05/2027-10-06") == ""
    assert "job: the run of 2027-10-05 moves from 2027-10-07 to a past time" in warnings()
    warnings("2027-10-05")
    system.put_schedule(**FIFTH | {"except": ["2027-10-05"]})
    system.scan("10-06T09:00")
    assert system.outcomes() == ["fired 10-05T09:00"]


def test_it_is_refused_while_a_scheduler_lacks_it_and_other_schedules_dont_mention_it(system: System) -> None:
    system.store.announce("scheduler old", [*STAGE_5_FEATURES - {"onDayOff"}, *FEATURES], 10**8)
    with pytest.raises(InvalidSchedule, match=r"onDayOff.*scheduler old"):
        system.put_schedule(**FIFTH)
    system.put_schedule()
    assert "onDayOff" not in system.schedule()

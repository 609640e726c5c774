"""No change of a job or its schedules loses a day."""

import pytest

from stage5_ops.automation.jobs import rule_mistakes
from tests.stage5.automation.ledger.examples.lab import (
    HOURLY,
    MAIL,
    ONCE,
    PAY,
    PAY_TODAY,
    US,
    YESTERDAY,
    Lab,
    daily,
    job,
    steps,
)
from tests.stage5.automation.ledger.setups import Document

pytestmark = pytest.mark.long

UNSCHEDULED = PAY | {"schedule": None}


def test_records_outlive_their_job(lab: Lab) -> None:
    lab.put(PAY | ONCE)
    lab.until("03-02T03", broken="pay")
    lab.until("03-03T03")
    lab.system.remove_job("pay")
    lab.jump("03-04T12")
    lab.put(PAY | ONCE)
    assert lab.hand("pay", "03-02") == "done"
    assert lab.open() == {"03-01": "failed", "03-03": "schedule-changed"}


def test_a_follower_that_is_removed_and_added_still_owes_the_open_days(lab: Lab) -> None:
    lab.put(PAY, MAIL)
    lab.until("03-02T03", broken="pay")
    lab.system.remove_job("mail")
    lab.put(MAIL)
    lab.close("pay", "03-01")
    assert lab.open("mail") == {"03-01": "not-started"}


def test_a_rename_keeps_done_and_open_days(lab: Lab) -> None:
    """tests/stage5/automation/apply/test_renames.py has the same for `--prune` and an old branch."""
    lab.put(PAY | ONCE)
    lab.until("03-02T03", broken="pay")
    lab.until("03-03T12")
    lab.put(PAY | ONCE | {"jobId": "settle", "formerly": "pay", "schedule": daily(20)})
    lab.until("03-03T23")
    assert lab.hand("settle", "03-02") == "done"
    lab.repair()
    assert lab.did("pay") == ["03-02", "03-01"]


def test_a_schedule_that_is_paused_during_its_backfill_lists_the_rest(lab: Lab) -> None:
    lab.put(PAY)
    lab.backfill("pay", "02-02T00", "02-05T12")
    (first,) = lab.system.let_services_work()
    lab.system.pause_schedule("pay")
    lab.end(first)
    lab.work()
    assert sorted([*lab.did("pay"), *lab.open()]) == ["02-01", "02-02", "02-03", "02-04"]


def test_a_backfill_stays_owed_when_its_schedule_is_removed(lab: Lab) -> None:
    lab.put(PAY)
    lab.backfill("pay", "02-02T00", "02-05T12")
    lab.put(UNSCHEDULED)
    lab.work()
    assert sorted([*lab.did("pay"), *lab.open()]) == ["02-01", "02-02", "02-03", "02-04"]


def test_an_earlier_time_lists_its_day(lab: Lab) -> None:
    lab.put(PAY_TODAY | {"schedule": daily(23)})
    lab.until("03-02T15")
    lab.put(PAY_TODAY | {"schedule": daily(1)})
    lab.until("03-03T03")
    assert lab.open() == {"03-02": "schedule-changed"}


def test_a_schedule_that_is_replaced_by_an_earlier_one_lists_its_day(lab: Lab) -> None:
    lab.put(PAY_TODAY | {"schedule": None})
    lab.schedule("late", daily(23, job="pay"))
    lab.until("03-02T15")
    lab.system.remove_schedule("late")
    lab.schedule("early", daily(1, job="pay"))
    lab.until("03-03T03")
    assert lab.open() == {"03-02": "schedule-changed"}


def test_three_minutes_across_midnight_in_the_zone_of_a_step_list_the_day(lab: Lab) -> None:
    night = job("night", workflow=steps(wages={"job": "wages"}))
    lab.put(job("wages", params=YESTERDAY, timezone="Asia/Shanghai"))
    lab.put(night | {"schedule": {"cron": "58 15 * * *", "timezone": "UTC"}})
    lab.put(night | {"schedule": {"cron": "1 16 * * *", "timezone": "UTC"}})
    lab.until("03-01T17")
    assert lab.did("wages") == ["03-01"]
    assert lab.open("night") == {"02-28": "schedule-changed"}


def test_today_in_place_of_yesterday_lists_the_day_between(lab: Lab) -> None:
    lab.put(PAY)
    lab.until("03-02T12")
    lab.put(PAY_TODAY)
    assert lab.open() == {"03-02": "schedule-changed"}


@pytest.mark.parametrize("crons", [("0 2 * * *", "0 2 * * MON"), ("0 2 * * MON", "0 2 * * *")])
def test_daily_and_weekly_owe_each_other_nothing(lab: Lab, crons: tuple[str, str]) -> None:
    lab.put(PAY | {"schedule": {"cron": crons[0], "timezone": "UTC"}})
    lab.until("03-04T12")
    lab.put(PAY | {"schedule": {"cron": crons[1], "timezone": "UTC"}})
    lab.until("03-09T03")
    assert lab.open() == {}


def test_a_time_that_summer_time_moves_across_midnight_is_refused(lab: Lab) -> None:
    lab.put(UNSCHEDULED | {"timezone": "America/New_York"})
    assert not lab.system.put_schedule("nightly", {"job": "pay", "cron": "30 6 * * *", "timezone": "UTC"})
    assert "summer time" in lab.system.put_schedule("nightly", {"job": "pay", "cron": "30 4 * * *", "timezone": "UTC"})


def store_at_midnight_in_new_york(lab: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    """Earlier releases have accepted this schedule. It is due at 23:30 in winter, and at 00:30 in summer."""
    monkeypatch.setattr(rule_mistakes, "_moved_across_midnight", lambda *_: [])
    lab.put(PAY_TODAY | {"schedule": None, "timezone": "America/New_York"})
    lab.schedule("nightly", {"job": "pay", "cron": "30 4 * * *", "timezone": "UTC"})


def test_the_day_that_summer_time_skips_is_listed_and_can_be_repaired(
    lab: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    lab.jump("03-13T12")
    store_at_midnight_in_new_york(lab, monkeypatch)
    lab.until("03-15T06")
    assert lab.did("pay") == ["03-13", "03-15"]
    assert lab.open() == {"03-14": "missed"}
    lab.repair("missed")
    assert lab.did("pay") == ["03-13", "03-15", "03-14"]


def test_the_day_that_gets_two_times_when_summer_time_ends_is_paid_once(
    lab: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    lab.jump("11-06T12")
    store_at_midnight_in_new_york(lab, monkeypatch)
    lab.until("11-09T06")
    assert lab.did("pay") == ["11-07", "11-08"]
    assert lab.open() == {}


def test_pauses_and_outages_only_name_the_reason(lab: Lab) -> None:
    lab.put(PAY)
    lab.jump("03-03T12")
    lab.work()
    lab.system.pause_job("pay")
    lab.until("03-04T12")
    lab.system.resume_job("pay")
    lab.system.pause_schedule("pay")
    lab.until("03-05T12")
    assert lab.open() == {"03-01": "missed", "03-03": "paused", "03-04": "schedule-paused"}


@pytest.mark.parametrize(("catch_up", "reasons"), [("last", {"03-01": "missed"}), ("none", {})])
def test_a_missed_evening_is_not_hidden_by_a_trial(lab: Lab, catch_up: str, reasons: Document) -> None:
    lab.put(PAY_TODAY | {"schedule": daily(20, catchUp=catch_up)})
    lab.hand("pay")
    lab.jump("03-02T23")
    lab.work()
    assert lab.open() == reasons


def test_a_run_by_hand_counts_its_day_in_the_zone_of_the_schedule(lab: Lab) -> None:
    lab.put(UNSCHEDULED, MAIL)
    lab.schedule("nightly", daily(2, "Pacific/Auckland", job="pay"))
    lab.hand("pay")
    assert lab.log == ["pay 03-01", "mail 03-01"]


def test_the_follower_of_a_renamed_job_owes_a_day_that_is_repaired_later(lab: Lab) -> None:
    lab.put(PAY, MAIL)
    lab.until("03-02T03", broken="pay")
    lab.system.remove_job("mail")
    lab.put(PAY | {"jobId": "settle", "formerly": "pay"}, MAIL | {"after": MAIL["after"] | {"job": "settle"}})
    lab.repair()
    assert [*lab.did("mail"), *lab.open("mail")] == ["03-01"]


def test_the_follower_owes_a_day_that_was_unknown_before_its_time(lab: Lab) -> None:
    lab.put(PAY | ONCE, MAIL)
    lab.start("pay", "03-01")
    lab.system.lose_agent(lab.begin()[0])
    lab.until("03-02T03")
    lab.close("pay", "03-01")
    assert lab.open("mail") == {"03-01": "not-started"}


def test_an_hourly_job_lists_the_hours_between_two_schedules(lab: Lab) -> None:
    clicks = job("clicks", task={"content": './clicks "$TASK_SCHEDULED_AT"'})
    lab.put(clicks | {"schedule": HOURLY})
    lab.put(clicks)
    lab.until("03-01T13")
    lab.put(clicks | {"schedule": HOURLY})
    assert lab.open("clicks") == {"03-01T13": "schedule-changed"}


def test_a_repair_does_the_hours_of_a_schedule_that_was_replaced(lab: Lab) -> None:
    lab.put(job("clicks", task={"content": './clicks "$TASK_SCHEDULED_AT"'}))
    lab.schedule("old", HOURLY | {"job": "clicks"})
    lab.system.pause_schedule("old")
    lab.until("03-01T13")
    lab.system.remove_schedule("old")
    lab.schedule("new", HOURLY | {"job": "clicks"})
    lab.repair("schedule-paused")
    assert lab.did("clicks") == ["03-01T13"]


def test_a_region_that_returns_when_another_one_ends_lists_its_day(lab: Lab) -> None:
    lab.put(PAY_TODAY | ONCE | {"schedule": daily(23)})
    lab.schedule("pay-us", US)
    lab.put(PAY_TODAY | ONCE | {"schedule": None})
    lab.until("03-01T13")
    lab.put(PAY_TODAY | ONCE | {"schedule": daily(1)})
    lab.system.remove_schedule("pay-us")
    assert lab.open() == {"03-01": "schedule-changed"}


def test_with_once_a_paused_day_is_listed_from_its_first_time_on(lab: Lab) -> None:
    lab.put(PAY_TODAY | ONCE | {"schedule": HOURLY | {"paused": True}})
    lab.until("03-01T14")
    assert lab.open() == {"03-01": "schedule-paused"}

    lab.put(PAY_TODAY | ONCE | {"schedule": HOURLY})
    lab.until("03-01T17")

    assert (lab.did("pay"), lab.open()) == (["03-01"], {})

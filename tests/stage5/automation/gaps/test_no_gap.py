"""Every day that a schedule passes is done, running, closed or listed."""

from typing import Any

import pytest

from common.text.timestamps import from_seconds
from stage5_ops.automation.pauses.operations import StorePauses
from tests.stage5.automation.gaps.payouts import Payouts
from tests.stage5.automation.jobs.flows.stepped import ANN
from tests.stage5.automation.jobs.random_runs.clock import DAY, HOUR

pytestmark = pytest.mark.long


def test_the_night_of_a_paused_region_is_listed_and_runs_only_if_chosen(payouts: Payouts) -> None:
    payouts.schedule("eu")
    payouts.schedule("us")
    payouts.service.pause_schedule("us", ANN)
    payouts.night()

    assert payouts.cell("03-01")["state"] == "open", "the table does not wait for a task-manager"
    assert payouts.cell("03-02")["state"] == "not-due"
    assert payouts.listed() == ["us 03-01 schedule-paused"]
    assert payouts.open_work(all_reasons=False) == payouts.plan()["runs"] == payouts.plan("missed")["runs"] == []

    payouts.service.resume_schedule("us", ANN)
    payouts.start_repair("schedule-paused")
    payouts.let_repairs_work()
    assert (payouts.paid, payouts.listed()) == (["eu 03-01", "us 03-01"], [])
    assert payouts.cell("03-01")["state"] == "done"


def test_the_task_manager_rests_until_a_paused_schedule_passes_its_next_time(payouts: Payouts) -> None:
    payouts.schedule("eu")
    payouts.night()
    payouts.service.pause_schedule("eu", ANN)
    payouts.clock.advance(11 * HOUR - 60)
    assert payouts.listed() == []
    assert from_seconds((payouts.redis.zscore("works:due", "pay") or 0) / 1000) == "2027-03-02T23:00:00.000Z"

    payouts.pass_hours(1)
    assert payouts.listed() == ["eu 03-02 schedule-paused"]


def test_a_pause_that_ends_during_an_outage_leaves_each_day_its_own_reason(payouts: Payouts) -> None:
    payouts.schedule("eu", paused="2027-03-02T12:00:00Z")
    payouts.pass_hours(72)
    assert payouts.listed() == ["eu 03-01 schedule-paused", "eu 03-02 missed"]


def test_a_time_that_waits_is_listed_once_a_pause_drops_it(payouts: Payouts) -> None:
    payouts.schedule("eu", overlap="queue")
    for _ in range(3):
        payouts.pass_hours(24)
    assert payouts.listed() == ["eu 03-03 missed"]
    payouts.service.pause_schedule("eu", ANN)
    payouts.pay()
    assert payouts.listed() == ["eu 03-02 schedule-paused", "eu 03-03 missed"]


@pytest.mark.parametrize("change", [{"cron": "0 1 * * *"}, {"timezone": "Pacific/Auckland"}], ids=["time", "zone"])
def test_the_day_that_a_change_loses_is_listed_and_can_be_repaired(payouts: Payouts, change: dict[str, Any]) -> None:
    payouts.define(schedule={"cron": "0 23 * * *"})
    payouts.define(schedule={"cron": "0 23 * * *"} | change)

    assert payouts.cell("03-01")["reason"] == "schedule-changed"
    assert payouts.listed() == ["eu 03-01 schedule-changed"]
    payouts.start_repair("schedule-changed")
    payouts.let_repairs_work()
    payouts.night()
    assert (payouts.paid, payouts.listed()) == (["eu 03-01", "eu 03-02"], [])


def test_a_new_time_zone_of_the_job_can_lose_a_day_of_a_separate_schedule(payouts: Payouts) -> None:
    payouts.schedule("us")
    payouts.define(timezone="Asia/Tokyo")
    assert payouts.listed() == ["us 03-01 schedule-changed"]


def test_a_lost_day_is_repaired_although_its_time_has_done_another_day(payouts: Payouts) -> None:
    payouts.schedule("eu", "0 2 * * *", {"day": "yesterday"})
    payouts.night()
    payouts.schedule("eu", "0 2 * * *")
    assert payouts.listed() == ["eu 03-02 schedule-changed"]
    payouts.start_repair("schedule-changed")
    payouts.let_repairs_work()
    assert (payouts.paid, payouts.listed()) == (["eu 03-01", "eu 03-02"], [])


@pytest.mark.parametrize(
    "schedule",
    [{"cron": "0 22 * * *"}, {"cron": "0 1 * * fri"}, {"cron": "0 1 * * *", "params": {"day": "yesterday"}}],
    ids=["still today", "weekly", "tomorrow for yesterday"],
)
def test_other_changes_lose_no_day(payouts: Payouts, schedule: dict[str, Any]) -> None:
    payouts.define(schedule={"cron": "0 23 * * *"})
    payouts.define(schedule=schedule)
    assert payouts.listed() == []


def test_a_removed_schedule_keeps_the_days_that_it_had_passed(payouts: Payouts) -> None:
    payouts.schedule("eu")
    payouts.schedule("us", paused=True)
    payouts.night()
    payouts.store.delete_schedules(["us"], ANN)
    payouts.night()
    assert payouts.cell("03-01")["state"] == "open"
    assert payouts.listed() == ["us 03-01 schedule-paused"]


def test_a_paused_job_owes_its_days_although_its_date_changes_and_a_schedule_goes(payouts: Payouts) -> None:
    pauses = StorePauses.on(payouts.service)
    payouts.schedule("eu", params={"day": "yesterday"})
    payouts.schedule("us")
    pauses.pause_jobs(["pay"], "upgrade", ANN)
    payouts.night()
    payouts.schedule("eu")
    payouts.store.delete_schedules(["us"], ANN)
    assert [payouts.cell(day)["notDone"] for day in ("02-28", "03-01")] == [1, 2]
    pauses.resume_jobs(["pay"], "", ANN)
    assert sorted(payouts.listed()) == ["eu 02-28 paused", "eu 03-01 schedule-changed", "us 03-01 paused"]


def test_a_waiting_time_that_a_change_moves_to_another_day_leaves_its_own_day_listed(payouts: Payouts) -> None:
    payouts.schedule("eu", overlap="queue")
    payouts.pass_hours(24)
    payouts.pass_hours(24)
    payouts.define(timezone="Asia/Tokyo")
    payouts.pay()
    payouts.pass_hours(1)
    payouts.pay()
    assert (payouts.paid, payouts.listed()) == (["eu 03-01", "eu 03-03"], ["eu 03-02 schedule-changed"])


def test_a_paused_day_is_still_open_after_years(payouts: Payouts) -> None:
    payouts.schedule("eu")
    payouts.schedule("us", paused=True)
    payouts.night()
    payouts.schedule("eu", paused=True)
    payouts.clock.advance(600 * DAY)
    payouts.open_work()
    assert (payouts.cell("03-01")["state"], payouts.cell("03-01")["reason"]) == ("open", "schedule-paused")


@pytest.mark.parametrize("paused", ["schedule", "job"])
def test_a_long_pause_pushes_out_no_real_failure(payouts: Payouts, paused: str) -> None:
    payouts.define(task={"content": "./pay $TASK_SCHEDULED_AT"}, params={"region": {}, "day": {"default": "none"}})
    payouts.schedule("us", "0 */6 * * *")
    payouts.pass_hours(12)
    payouts.pay(exit_code=1)
    payouts.manager.step()
    pauses = StorePauses.on(payouts.service)
    if paused == "job":
        pauses.pause_jobs(["pay"], "retired", ANN)
    else:
        payouts.service.pause_schedule("us", ANN)
    payouts.clock.advance(300 * DAY)
    payouts.pass_hours(65 * 24)
    if paused == "job":
        pauses.resume_jobs(["pay"], "", ANN)

    oldest = [work["reason"] for work in payouts.open_work()[:3]]
    assert oldest == ["missed", "failed", "paused" if paused == "job" else "schedule-paused"]

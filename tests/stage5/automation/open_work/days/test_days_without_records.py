"""A day without a record must not look done, or not due, unless dts knows that."""

import pytest

from stage5_ops.automation.calendars.operations import StoreCalendars
from stage5_ops.automation.open_work.restore import mark_unknown_days
from tests.stage5.automation.jobs.flows.stepped import ANN
from tests.stage5.automation.jobs.random_runs.clock import HOUR, MovedClock
from tests.stage5.automation.open_work.days.june import MAY, YESTERDAY, June, june
from tests.stage5.automation.open_work.nights import DAY, NIGHTLY, SAME_DAY

pytestmark = pytest.mark.long

READS_TIME = {"content": "./export $TASK_SCHEDULED_AT"}


def test_two_nights_without_a_scheduler_are_open_before_and_after_it_returns(month: June) -> None:
    month.nightly("pay", params=DAY)
    month.follower("mail", "pay", SAME_DAY, params=DAY)
    month.nightly("remind", params=DAY, schedule=NIGHTLY | {"catchUp": "none"})
    month.nightly("export", task=READS_TIME, schedule=NIGHTLY | {"cron": "0 * * * *"})
    month.succeed("pay", 1)
    for name in ("pay", "remind", "export"):
        month.stop_scheduler(name, 2)

    assert month.row("pay") == ["done", "open overdue", "open overdue"]
    assert month.row("mail") == ["done", "open leader", "open leader"]
    assert month.row("remind")[1:] == ["not-due no-catch-up"] * 2
    assert [(cell["notDone"], cell["repairable"]) for cell in month.cells("export")[1:]] == [(24, False)] * 2

    month.finish(month.run("pay", day=june(3)))
    month.miss("pay", june(2), june(3))
    assert month.row("pay") == ["done", "open missed", "done"]
    assert month.cells("pay")[1]["repairable"]


def test_the_days_since_a_backup_are_unknown_during_the_hold_and_after_it(month: June) -> None:
    month.nightly("pay", params=DAY)
    month.follower("mail", "pay", SAME_DAY, params=DAY)
    month.succeed("pay", 1)
    month.stop_scheduler("pay", 2)
    month.redis.hset(month.keys.restore_hold, mapping={"since": MAY, "backupAt": MAY})
    assert month.row("pay", 2) == ["done", "unknown unknown"]
    assert month.row("mail", 2) == ["done", "unknown leader"]

    mark_unknown_days(month.store, ANN)
    month.redis.delete(month.keys.restore_hold)

    assert month.row("pay", 2) == ["done", "unknown unknown"]
    assert month.cells("pay", 2)[1]["repairable"]


def test_the_days_of_a_paused_job_are_open_during_the_pause(month: June, clock: MovedClock) -> None:
    month.nightly("pay", params=DAY)
    month.pauses.pause_jobs(["pay"], "upgrade", ANN)
    clock.advance(HOUR)
    month.fire("pay", june(4))

    (work,) = month.work("pay", 4)
    assert (work["state"], work["reason"], work["pauseReason"]) == ("open", "paused", "upgrade")


def test_a_time_is_overdue_only_after_its_jitter(month: June, clock: MovedClock) -> None:
    month.nightly("pay", params=DAY, schedule=NIGHTLY | {"jitter": HOUR})
    assert month.row("pay", 4)[-1] == "not-due later"
    clock.advance(HOUR)
    assert month.row("pay", 4)[-1] == "running waiting"
    clock.advance(HOUR)
    assert month.row("pay", 4)[-1] == "open overdue"
    assert month.table()["needAttention"] == 1


def test_a_run_that_waits_for_its_turn_counts_as_running(month: June) -> None:
    month.nightly("pay", params=DAY, schedule=NIGHTLY | {"overlap": "queue"})
    month.fire("pay", june(1))
    month.fire("pay", june(2))
    assert month.row("pay", 2) == ["running", "running waiting"]


def test_days_off_and_days_to_come_are_not_due(month: June) -> None:
    StoreCalendars.on(month.service).put_calendar("bank", {"holidays": [june(2)]}, ANN)
    month.nightly("pay", params=YESTERDAY, schedule=NIGHTLY | {"calendar": "bank"})
    month.nightly("weekly", params=DAY, schedule=NIGHTLY | {"cron": "0 2 * * mon"})
    month.follower("mail", "weekly", SAME_DAY, params=DAY)
    month.succeed("weekly", 1)

    assert month.row("pay", 1) == ["not-due no-time"]
    assert month.row("weekly", 2) == month.row("mail", 2) == ["done", "not-due no-time"]
    (monday,) = month.days.day_work("weekly", "2099-06-01")
    assert (monday["state"], monday["reason"], monday["count"]) == ("not-due", "later", 0)


def test_the_days_of_a_paused_schedule_are_not_due(month: June) -> None:
    month.nightly("pay", params=DAY)
    month.service.pause_schedule("pay", ANN)
    assert month.row("pay", 1) == ["no-record not-recorded"]
    assert month.days.day_work("pay", "2099-06-01")[0]["reason"] == "schedule-paused"


def test_a_follower_waits_only_for_days_that_became_open_after_it_was_created(month: June) -> None:
    month.backdates = False
    month.nightly("pay", params=DAY)
    month.fail("pay", june(2))
    month.follower("mail", "pay", SAME_DAY, params=DAY)
    month.fail("pay", june(3))

    assert month.row("pay") == ["no-record before-job", "open failed", "open failed"]
    assert month.row("mail") == ["no-record before-job", "no-record before-job", "open leader"]


def test_a_job_that_has_lost_records_says_so_and_keeps_its_open_days(month: June) -> None:
    month.nightly("pay", params=DAY)
    month.fail("pay", june(2))
    month.succeed("pay", 3)

    month.redis.hset("work:pay", "horizon", june(2))

    assert month.row("pay") == ["no-record dropped", "open failed", "done"]

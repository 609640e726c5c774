"""The state of each cell of the table of days, and the column that some work is in."""

from functools import partial

import pytest
from redis import Redis

from common.domain.errors import InvalidJob
from common.features.schedules.schedule import Schedule
from stage5_ops.automation.jobs.flows.followers import Followers
from stage5_ops.automation.repairs.operations import StoreRepairs
from stage5_ops.history.archive.moving.mover import Mover
from stage5_ops.history.archive.opening import Archive
from stage5_ops.history.archive.reading.store import ArchivedStore
from tests.stage5.automation.jobs.flows.stepped import ANN
from tests.stage5.automation.open_work.days.june import YESTERDAY, June, june
from tests.stage5.automation.open_work.nights import DAY, NIGHTLY, SAME_DAY
from tests.stage5.history.archive.moving.world import HASH_LEAVES

pytestmark = pytest.mark.long

HOURLY = NIGHTLY | {"cron": "0 * * * *"}
READS_TIME = {"content": "./export $TASK_SCHEDULED_AT"}


def test_a_day_is_running_and_then_done_or_open(month: June) -> None:
    month.nightly("pay", params=DAY)
    month.succeed("pay", 1)
    month.fail("pay", june(2))
    month.fire("pay", june(3))

    assert month.row("pay") == ["done", "open failed", "running"]
    assert [cell["repairable"] for cell in month.cells("pay")] == [False, True, False]
    assert [month.runs("pay", day) for day in (1, 2, 3)] == [["pay#1"], ["pay#2"], ["pay#3"]]


def test_a_workflow_is_under_the_day_that_its_step_does(month: June) -> None:
    month.put_job({"jobId": "pay", "task": {"content": "./pay"}, "params": YESTERDAY})
    month.nightly("night", workflow={"tasks": {"wages": {"job": "pay"}}})
    month.finish(f"{month.fire('night', june(2))}.wages", ok=False)
    month.finish(f"{month.fire('night', june(3))}.wages")

    assert month.row("night", 2) == ["open failed", "done"]
    assert month.row("pay", 2) == ["no-record not-recorded", "done"]


def test_a_day_can_be_done_by_hand_closed_or_done_twice(month: June) -> None:
    month.nightly("pay", params=DAY)
    month.fail("pay", june(1))
    by_hand = month.run("pay", day=june(1))
    assert month.row("pay", 1) == ["running"]
    month.finish(by_hand)
    month.service.cancel([month.fire("pay", june(2))], ANN)
    assert month.row("pay", 2) == ["done", "open cancelled"]

    month.operations.close_work("pay", [month.work("pay", 2)[0]["workId"]], "paid at the bank", ANN)
    month.succeed("pay", 3)
    month.finish(month.again("pay", day=june(3)))

    assert month.row("pay") == ["done", "closed", "done-twice"]
    assert [month.runs("pay", day) for day in (1, 2, 3)] == [["pay#2", "pay#1"], ["pay#3"], ["pay#5", "pay#4"]]
    closing = month.work("pay", 2)[0]["closed"]
    assert closing
    assert (closing["by"], closing["note"]) == (ANN, "paid at the bank")


def test_a_run_with_yesterday_is_under_the_day_that_it_does_and_so_are_followers_without_their_own(month: June) -> None:
    month.nightly("pay", params=YESTERDAY)
    month.follower("same", "pay", SAME_DAY, params=DAY)
    month.follower("undated", "same", {}, repair="all")
    month.follower("own-date", "pay", {}, params=DAY)
    month.succeed("pay", 3)

    for job_id in ("pay", "same", "undated"):
        assert month.row(job_id) == ["no-record not-recorded", "done", "not-due later"], job_id
    assert month.row("own-date") == ["no-record not-recorded", "no-record not-recorded", "done"]


def test_a_run_without_a_date_is_under_the_day_of_its_time_in_the_zone_of_its_schedule(month: June) -> None:
    evening = NIGHTLY | {"cron": "0 22 * * *", "timezone": "America/New_York"}
    month.nightly("export", task={"content": './export "${TASK_SCHEDULED_AT:-now}"'}, schedule=evening)
    month.service.put_schedule("plain", Schedule.of(evening | {"task": READS_TIME}), ANN)
    month.backdate("plain")
    for name in ("export", "plain"):
        month.succeed(name, 2)
        month.fail(name, june(3))
    month.finish(month.run("export"))

    assert month.row("export", 2) == month.row("plain", 2) == ["done", "open failed"]
    assert [row["kind"] for row in month.table()["jobs"]] == ["job", "schedule"]


def test_a_job_with_many_times_a_day_has_one_cell_with_a_count(month: June) -> None:
    month.nightly("sum", params=DAY, schedule=HOURLY)
    month.follower("mail", "sum", SAME_DAY, params=DAY)
    month.nightly("export", task=READS_TIME, schedule=HOURLY)
    for name in ("sum", "export"):
        for hour in (1, 2):
            month.succeed(name, 1, 2, hour=hour)
        month.finish(month.fire(name, june(2), hour=3), ok=False)

    def cells(name: str) -> list[tuple[str, int, int]]:
        return [(cell["state"], cell["count"], cell["notDone"]) for cell in month.cells(name, 2)]

    assert cells("export") == [("done", 2, 0), ("open", 3, 1)]
    # All times of a day do the same work, and the newest run decides.
    assert cells("sum") == [("done", 2, 0), ("open", 1, 1)]
    assert cells("mail") == [("done", 2, 0), ("done", 2, 0)]


def test_each_schedule_of_a_job_has_its_own_work_in_the_cell(month: June) -> None:
    month.put_job({"jobId": "pay", "params": DAY | {"region": {}}, "task": {"content": "./pay"}})
    month.follower("mail", "pay", SAME_DAY | {"region": {"from": "region"}}, params=DAY | {"region": {}})
    for region in ("east", "west"):
        month.service.put_schedule(region, Schedule.of(NIGHTLY | {"job": "pay", "params": {"region": region}}), ANN)
    month.succeed("east", 1)
    month.stop_scheduler("east", 1)
    month.stop_scheduler("west", 1)

    found = [(work["params"]["region"], work["state"]) for work in month.work("pay", 1)]
    assert found == [("west", "open"), ("east", "done")]
    assert month.row("mail", 1) == ["open leader"]


def test_a_follower_waits_for_its_leader_and_owes_a_closed_day_itself(month: June) -> None:
    month.nightly("pay", params=DAY)
    month.follower("mail", "pay", SAME_DAY, params=DAY)
    month.follower("alarm", "pay", SAME_DAY, params=DAY, when="failure")
    month.succeed("pay", 1)
    month.fail("pay", june(2))
    Followers(month.store, "manager-1").step()
    month.finish_all()
    run = month.fire("pay", june(3))
    assert month.row("mail") == ["done", "open leader", "not-due later"]
    assert month.row("alarm", 2) == ["not-due no-time", "done"]

    month.finish(run)
    month.operations.close_work("pay", None, "paid at the bank", ANN)

    assert month.row("mail") == ["done", "open not-started", "running waiting"]


def test_a_failed_repeat_opens_the_day_again(month: June) -> None:
    month.nightly("pay", params=DAY)
    month.succeed("pay", 1)
    month.finish(month.again("pay", day=june(1)), ok=False)

    assert month.row("pay", 1) == ["open failed"]
    assert month.runs("pay", 1) == ["pay#2", "pay#1"]


def test_a_failed_manual_run_that_nobody_owes_is_not_shown(month: June) -> None:
    month.nightly("pay", params=DAY)
    month.finish(month.run("pay", day=june(1)), ok=False)

    assert month.row("pay", 1) == ["no-record not-recorded"]


def test_open_work_before_the_table_is_counted_once(month: June) -> None:
    month.nightly("pay", params=DAY)
    for day in ("2026-05-10", "2026-05-18", "2026-05-20", "2026-05-21", june(3)):
        month.fail("pay", day)

    assert [row["olderNotDone"] for row in month.table(3)["jobs"]] == [3]
    assert [row["olderNotDone"] for row in month.days.day_table("2026-05-25")["jobs"]] == [1]


def test_the_plan_for_ticked_cells_has_exactly_their_work(month: June) -> None:
    month.nightly("pay", params=DAY)
    month.nightly("other", params=DAY)
    for name, day in (("pay", 1), ("pay", 2), ("other", 1)):
        month.fail(name, june(day))
    month.service.cancel([month.fire("pay", june(3))], ANN)
    repairs = StoreRepairs.on(month.service)

    choices = month.days.day_choices([f"pay/{june(day)}" for day in (2, 3, 4)] + [f"gone/{june(1)}"])
    plan = repairs.plan_chosen_repair(choices)

    assert [(work["jobId"], work["params"]["day"]) for work in plan["runs"]] == [("pay", june(2)), ("pay", june(3))]
    assert (plan["leftOut"], plan["notDone"]) == ([], [])
    assert repairs.plan_chosen_repair(month.days.day_choices([]))["runs"] == []


@pytest.mark.parametrize("day", ["today", "2026-02-30", "20260601", "0001-01-01", "9999-12-31"])
def test_a_day_must_be_a_date(month: June, day: str) -> None:
    with pytest.raises(InvalidJob, match="is not a date like"):
        month.days.day_table(day)


def test_a_day_lists_its_runs_that_have_left_redis(
    redis: Redis, local_archive: Archive, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("tests.stage5.console.conftest.TaskStore", partial(ArchivedStore, archive=local_archive))
    month = June(redis)
    month.nightly("pay", params=DAY)
    month.finish(month.run("pay", day=june(1)))
    for _ in range(3):
        month.finish(month.again("pay", day=june(1)))
    before = month.table(), month.work("pay", 1)

    Mover(month.store, local_archive, "m1", HASH_LEAVES).settle()

    assert not redis.exists("job:pay:runs")
    assert month.runs("pay", 1) == ["pay#4", "pay#3", "pay#2", "pay#1"]
    assert (month.table(), month.work("pay", 1)) == before

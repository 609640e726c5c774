"""Dated work that a pause has left out becomes open work, and a repair runs it once."""

from typing import Any

import pytest

from common.domain.status import Answer
from common.store.base import Limits
from common.store.tasks import TaskStore
from common.text.timestamps import from_seconds
from stage5_ops.automation.open_work.services import OwedWorkScan
from stage5_ops.automation.open_work.store import OpenWorkStore
from stage5_ops.automation.repairs.first_runs import prepare_first_run
from stage5_ops.automation.repairs.services import Repairer
from stage5_ops.automation.repairs.store import RepairStore
from tests.stage5.access.trust.office import PLAIN
from tests.stage5.automation.jobs.random_runs.clock import DAY, HOUR
from tests.stage5.automation.repairs.morning import DATED, Morning, both_shapes, owed, pause, resume
from tests.stage5.automation.repairs.morning import morning as morning  # noqa: PLC0414

pytestmark = pytest.mark.long

READS_TIME = {"content": "./load $TASK_SCHEDULED_AT"}
FOLLOWS = {"params": DATED, "after": {"job": "pay", "params": {"day": {"from": "day"}}}}
both_jobs = pytest.mark.parametrize("job", ["pay", "mail"])


@both_shapes
def test_each_day_runs_once_with_its_time_and_its_followers(morning: Morning, shape: dict[str, Any]) -> None:
    morning.daily("pay", **shape)
    morning.follower("mail", "pay")
    morning.follower("tidy", "pay", "always")
    morning.put("root", "jobs/sync", task=PLAIN, schedule={"cron": "0 0 * * *"})
    pause_id = pause(morning, "pay", "mail", "sync", nights=2)
    assert owed(morning) == ["pay 2", "pay 3"]
    assert morning.left_out() == ["paused", "paused"]

    assert resume(morning, pause_id) == ["pay"]
    assert [work["followers"] for work in morning.plan()["runs"]] == [["mail", "tidy"]] * 2
    morning.repair()

    assert list(map(sorted, morning.rounds())) == [["pay 2"], ["mail 2", "tidy 2"], ["pay 3"], ["mail 3", "tidy 3"]]
    assert sorted(morning.runs_of("pay")) == ["pay.20270302T000000Z", "pay.20270303T000000Z"]
    assert owed(morning) == []


def test_work_opens_when_the_last_pause_ends_by_itself_while_the_server_is_down(morning: Morning) -> None:
    first = pause(morning, "pay")
    pause(morning, "pay", nights=0, endsAt=from_seconds(morning.clock.time() + 2 * DAY))
    assert resume(morning, first) == []
    morning.scan(2 * DAY + HOUR)

    assert morning.rounds() == []
    assert owed(morning) == ["pay 2", "pay 3", "pay 4"]


def test_nothing_is_owed_for_a_day_done_by_hand_or_dropped_by_the_schedules_own_pause(morning: Morning) -> None:
    pause_id = pause(morning, "pay", nights=2)
    morning.do("ann", "POST", "schedules/pay/pause")
    assert owed(morning) == ["pay 2", "pay 3"]
    morning.scan()
    morning.do("ann", "POST", "schedules/pay/resume")
    morning.scan()
    morning.do("ann", "POST", "jobs/pay/runs", params={"day": "2027-03-02"})
    morning.rounds()
    resume(morning, pause_id)
    assert owed(morning) == ["pay 3", "pay 5"]


def test_a_job_that_is_changed_during_the_pause_owes_its_old_times_with_its_new_defaults(morning: Morning) -> None:
    def move_to(host: str, cron: str) -> None:
        morning.put("root", "jobs/pay", task=PLAIN, params=DATED | {"host": {"default": host}}, schedule={"cron": cron})

    move_to("old", "0 0 * * *")
    pause_id = pause(morning, "pay", nights=2)
    move_to("new", "0 5 1 * *")
    resume(morning, pause_id)
    morning.repair()
    assert morning.rounds() == [["pay 2"], ["pay 3"]]
    assert {morning.get(f"tasks/{run}")["job"]["params"]["host"] for run in morning.runs_of("pay")} == {"new"}
    assert owed(morning) == []


def test_a_job_that_is_due_each_minute_owes_a_local_day_after_its_last_time(morning: Morning) -> None:
    morning.put(
        "root", "jobs/pay", task=PLAIN, params=DATED, schedule={"every": "1m", "timezone": "Atlantic/Cape_Verde"}
    )
    pause_id = pause(morning, "pay", nights=0)
    for _ in range(3):
        morning.scan(HOUR)
    resume(morning, pause_id)
    assert [work["params"]["day"] for work in morning.plan()["runs"]] == ["2027-02-28"]


def test_a_schedule_that_reads_its_time_owes_its_newest_times(morning: Morning) -> None:
    morning.put("root", "schedules/load", task=READS_TIME, every="1s")
    pause_id = pause(morning, "load", nights=0)
    morning.scan(1080)
    # The scheduler passes 20 times in each step.
    for _ in range(54):
        morning.scan(0)
    resume(morning, pause_id)
    OwedWorkScan(morning.store).step()

    (row,) = morning.get("open-work")["jobs"]
    assert (row["count"], row["dropped"]) == (1000, 80)
    morning.repair(morning.plan()["runs"][:1])
    morning.step()
    assert morning.backend.ready() == ["load.20270301T000131Z"]
    morning.given("load.20270301T000131Z")
    assert morning.get("open-work")["jobs"][0]["count"] == 999


def test_a_follower_keeps_the_day_on_which_it_was_left_out_also_after_a_run_by_hand(morning: Morning) -> None:
    morning.put("root", "jobs/mail", task=PLAIN, params=DATED, after={"job": "pay"})
    pause_id = pause(morning, "mail", nights=0)
    morning.start("pay", day="2027-03-01")
    morning.rounds()
    morning.scan()
    morning.rounds()
    resume(morning, pause_id)
    morning.repair()
    assert morning.work(ok=False) == ["mail 1"]
    morning.step()
    morning.repair()
    assert morning.rounds() == [["mail 1"], ["mail 2"]]
    assert len(morning.runs_of("mail")) == 2


@both_jobs
@both_shapes
def test_a_first_run_starts_once_and_needs_another_approver(morning: Morning, job: str, shape: dict[str, Any]) -> None:
    starts = FOLLOWS if job == "mail" else {"params": DATED, "schedule": {"cron": "0 0 * * *"}}
    morning.put("root", f"jobs/{job}", approval={"within": "4h"}, **starts, **shape)
    resume(morning, pause(morning, job))
    repair = RepairStore(morning.store).get(morning.repair())
    assert repair
    work = OpenWorkStore(morning.store)
    (record,) = work.records([(job, repair.item(0).work_id)]).values()
    of_slow_manager = prepare_first_run(morning.store, work.rule(job), record, "default")

    assert morning.work() == []
    assert of_slow_manager(repair.ticket(0), "ann") is not Answer.OK
    (run,) = morning.runs_of(job)
    task_id = run if "task" in shape else f"{run}.a"
    assert morning.refused("ann", "POST", f"tasks/{task_id}/approve").startswith("403")
    assert morning.backend.approve(task_id) == "OK"
    assert morning.rounds() == [[f"{job} 2"]]


@both_jobs
def test_a_cancelled_first_run_is_retried(morning: Morning, job: str) -> None:
    morning.follower("mail", "pay")
    resume(morning, pause(morning, job))
    repair = morning.repair()
    morning.step()
    (run,) = morning.runs_of(job)
    morning.do("ann", "DELETE", f"tasks/{run}")
    assert morning.states(repair) == ["failed"]

    morning.repair()
    assert morning.work() == [f"{job} 2"]
    assert morning.runs_of(job) == [run]


def test_work_that_is_closed_while_the_queue_is_full_never_starts(morning: Morning) -> None:
    resume(morning, pause(morning, "pay"))
    repair = morning.repair()
    morning.start("ship")
    Repairer(TaskStore(morning.store.redis, morning.store.keys, Limits(pending=1))).step()
    morning.do("ann", "POST", "open-work/close", jobId="pay", note="paid by hand")
    morning.scan(1)
    assert morning.states(repair) == ["settled"]
    assert morning.runs_of("pay") == []


def test_left_out_work_can_be_closed_while_a_restored_system_is_on_hold(morning: Morning) -> None:
    pause(morning, "pay", endsAt=from_seconds(morning.clock.time() + DAY + HOUR))
    morning.clock.advance(2 * HOUR)
    hold = morning.store.keys.restore_hold
    morning.store.redis.hset(hold, mapping={"since": from_seconds(morning.clock.time()), "restoring": 1})
    assert owed(morning) == []
    morning.store.redis.hdel(hold, "restoring")
    (work,) = morning.plan()["notDone"]
    assert work["reason"]["code"] == "unknown"
    morning.do("ann", "POST", "open-work/close", jobId="pay", day="2027-03-02", note="paid before the restore")
    assert morning.plan()["notDone"] == []


def test_a_large_plan_leaves_checks_to_the_repair(morning: Morning, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("stage5_ops.automation.repairs.methods.MOST_EXAMINED", 0)
    resume(morning, pause(morning, "pay"))
    params = DATED | {"region": {}}
    morning.put("root", "jobs/pay", task=PLAIN, params=params)
    repair = morning.repair()
    assert morning.rounds() == []
    assert "region" in morning.get(f"repairs/{repair}")["items"][0]["reason"]["text"]
    assert owed(morning) == ["pay 2"]

"""Work without a run to retry is repaired exactly once, whatever has become of its job and schedule."""

from typing import Any
from unittest.mock import patch

import pytest

from tests.stage5.access.trust.office import PLAIN
from tests.stage5.automation.jobs.random_runs.clock import DAY
from tests.stage5.automation.repairs.morning import DATED, Morning, both_shapes, owed, pause, resume
from tests.stage5.automation.repairs.morning import morning as morning  # noqa: PLC0414

pytestmark = pytest.mark.long

YESTERDAY = {"type": "date", "default": "yesterday"}


def repaired(morning: Morning, *reasons: str) -> list[list[str]]:
    """Repair all work, and check that none is left."""
    morning.repair(morning.plan(choose=reasons)["runs"])
    rounds = morning.rounds()
    assert morning.plan() == {"runs": [], "leftOut": [], "notDone": [], "more": 0}
    return rounds


@both_shapes
def test_a_day_of_a_removed_schedule_runs_with_its_time_and_followers(morning: Morning, shape: Any) -> None:
    morning.daily("pay", **shape)
    morning.follower("mail", "pay")
    resume(morning, pause(morning, "pay"))
    morning.put("root", "jobs/pay", params=DATED, **shape)

    assert repaired(morning) == [["pay 2"], ["mail 2"]]
    (run,) = morning.runs_of("pay")
    task = morning.backend.task(run if "task" in shape else f"{run}.a")
    assert task.spec.env["TASK_SCHEDULED_AT"] == "2027-03-02T00:00:00Z"


def test_a_day_keeps_its_date_after_the_default_has_changed(morning: Morning) -> None:
    resume(morning, pause(morning, "pay"))
    morning.put("root", "jobs/pay", task=PLAIN, params={"day": YESTERDAY}, schedule={"cron": "@daily"})
    assert repaired(morning) == [["pay 2"]]


def test_a_renamed_date_gets_the_day(morning: Morning) -> None:
    resume(morning, pause(morning, "pay"))
    morning.put("root", "jobs/pay", task=PLAIN, params={"date": YESTERDAY}, schedule={"cron": "@daily"})
    morning.repair()
    morning.step()
    (run,) = morning.backend.ready()
    assert morning.get(f"tasks/{run}")["job"]["params"] == {"date": "2027-03-02"}


def test_the_steps_work_on_the_day_although_its_time_now_gives_another(morning: Morning) -> None:
    def night(zone: str) -> None:
        schedule = {"cron": "0 0 * * *", "timezone": zone}
        morning.put("root", "jobs/night", workflow={"tasks": {"pay": {"job": "pay"}}}, schedule=schedule)

    morning.put("root", "jobs/pay", task=PLAIN, params=DATED)
    night("UTC")
    resume(morning, pause(morning, "night"))
    night("America/New_York")
    assert repaired(morning) == [["pay 2"]]


def test_a_day_that_another_workflow_has_rolled_back_runs_again(morning: Morning) -> None:
    morning.put("root", "jobs/pay", task=PLAIN, params=DATED)
    steps = {
        "pay": {"job": "pay", "params": {"day": "2027-02-02"}},
        "ship": PLAIN | {"needs": ["pay"]},
        "refund": PLAIN | {"needs": ["pay", "ship"], "when": "failure", "undoes": ["pay"]},
    }
    run = morning.post("ann", "workflows", tasks=steps)
    for step in steps:
        morning.settle()
        morning.given(f"{run}.{step}", fails=step == "ship")

    assert owed(morning) == ["pay 2"]
    assert repaired(morning) == [["pay 2"]]


def test_with_once_a_failed_repeat_runs_only_if_it_is_chosen(morning: Morning) -> None:
    morning.daily("pay", task=PLAIN, once=["day"])
    morning.scan()
    morning.work()
    (work_id,) = morning.store.redis.hkeys("work:pay:records")
    morning.do("ann", "POST", "open-work/again", jobId="pay", workId=work_id)
    morning.given(morning.start("pay", day="2027-03-02"), fails=True)

    assert morning.plan()["runs"] == []
    assert repaired(morning, "unknown") == [["pay 2"]]


@both_shapes
def test_the_day_of_a_deleted_run_gets_a_new_one(morning: Morning, shape: Any) -> None:
    morning.daily("pay", **shape)
    morning.bad_nights(1)
    morning.step()
    with patch.object(morning.store, "retention_time", return_value=morning.clock.time() + 365 * DAY):
        while morning.store.purge("leader"):
            pass

    assert not morning.store.redis.keys("task:pay.*")
    assert repaired(morning) == [["pay 2"]]


def test_the_work_of_a_removed_job_can_only_be_closed(morning: Morning) -> None:
    morning.bad_nights(1)
    morning.do("root", "DELETE", "jobs/pay")

    assert morning.left_out() == morning.left_out(jobs=["pay"]) == ["removed"]
    morning.do("ann", "POST", "open-work/close", jobId="pay", note="retired")
    assert morning.left_out() == []

"""The search for failing jobs reads only the schedules that may be failing, and misses none of them."""

import pytest
from redis import Redis

from common.features.schedules.schedule import Schedule
from stage5_ops.automation.notifications.failing.health import read_health
from stage5_ops.automation.notifications.failing.jobs import read_schedule_results
from tests.stage5.automation.jobs.flows.stepped import ANN, workflow
from tests.stage5.automation.open_work.nights import MONDAY, NIGHTLY, TUESDAY, Nights


@pytest.fixture
def nights(redis: Redis) -> Nights:
    return Nights(redis)


def schedules_read(nights: Nights) -> list[str]:
    return [schedule.schedule_id for schedule, _ in read_schedule_results(nights.store, None)]


def test_the_schedules_of_healthy_jobs_are_not_read(nights: Nights) -> None:
    for job_id in ("new", "good", "broken", "late"):
        nights.nightly(job_id)
    nights.nightly("flow", workflow=workflow({"dump": {}}))
    nights.service.put_schedule("separate", Schedule.of(NIGHTLY | {"job": "good"}), ANN)

    nights.finish(nights.fire("good", MONDAY))
    nights.finish(nights.fire("flow", MONDAY) + ".dump")
    nights.fail("broken", MONDAY)
    nights.miss("late", MONDAY, MONDAY)

    assert schedules_read(nights) == ["broken", "late", "separate"]
    assert read_health(nights.store, None).failing_jobs == {"broken", "late"}


def test_a_scheduled_failure_is_found_behind_many_dry_runs(nights: Nights) -> None:
    nights.nightly("backup", params={"dry": {"type": "boolean", "default": False}})
    nights.fail("backup", MONDAY)

    for _ in range(11):
        nights.finish(nights.run("backup", dry=True))

    assert read_health(nights.store, None).failing_jobs == {"backup"}


def test_a_job_is_still_failing_while_its_next_run_is_under_way(nights: Nights) -> None:
    nights.nightly("backup")
    nights.fail("backup", MONDAY)
    run_id = nights.fire("backup", TUESDAY)
    assert read_health(nights.store, None).failing_jobs == {"backup"}

    nights.finish(run_id)

    assert schedules_read(nights) == []
    assert not read_health(nights.store, None).failing_jobs


@pytest.mark.parametrize(("status", "expected"), [("SUCCESS", []), ("FAILED", ["backup"])])
def test_the_status_of_a_deleted_run_decides(nights: Nights, status: str, expected: list[str]) -> None:
    nights.nightly("backup", workflow=workflow({"dump": {}}))
    run_id = nights.fire("backup", MONDAY)
    nights.finish(f"{run_id}.dump", ok=status == "SUCCESS")

    nights.redis.delete(nights.keys.workflow(run_id), nights.keys.task(f"{run_id}.dump"))
    nights.redis.hset(
        nights.keys.schedule("backup"),
        mapping={"purgedRun": run_id, "purgedStatus": status, "purgedFinishedAt": f"{MONDAY}T02:00:01.000Z"},
    )

    assert schedules_read(nights) == expected

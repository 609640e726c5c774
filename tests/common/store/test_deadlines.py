"""Tasks with a latest start time: they fail if they wait too long, and never start too late."""

import pytest
from redis import Redis

from common.domain.attempt import Attempt
from common.domain.result import Reason, Result, failure
from common.domain.status import Answer, Status
from common.store.assign import Assignment
from common.store.tasks import TaskStore
from tests.support.task_driver import AGENT, BOOT, EPOCH, TaskDriver, millis

LATER = "2100-02-28T23:59:59.999Z"
OVER = "1970-01-01T00:00:00.001Z"


def too_late(redis: Redis, *task_ids: str) -> None:
    """Let the time pass for these tasks."""
    for task_id in task_ids:
        redis.hset(f"task:{task_id}", "expiresAt", OVER)
        redis.zadd("tasks:expiring", {task_id: 1})


def claimed(store: TaskStore) -> list[str]:
    return [task.task_id for task in store.claim(AGENT, BOOT, 10) or []]


def assert_expired(driver: TaskDriver, task_id: str) -> None:
    task = driver.task(task_id)
    assert task.status is Status.FAILED
    assert task.result == Result(Status.FAILED, Reason.EXPIRED, None, f"it had not started by {OVER}")
    assert task.finished_at
    entry = driver.store.history(task_id)[-1]
    assert (entry["verb"], entry["to"], entry["reason"]) == ("expire", "FAILED", "EXPIRED")


def test_a_deadline_is_a_time_or_counts_from_the_start_time(redis: Redis, driver: TaskDriver) -> None:
    driver.submit(task_id="by", start_by="2100-03-01T00:59:59.999+01:00")
    driver.submit(task_id="within", start_within=1000.5)
    driver.submit(task_id="delayed", start_within=1000.5, delay=500)
    driver.submit(task_id="at", start_within=1, start_at=LATER)
    assert driver.task("by").expires_at == LATER
    within = driver.task("within")
    assert (
        millis(within.expires_at) == millis(within.created_at) + 1_000_500 == redis.zscore("tasks:expiring", "within")
    )
    delayed = driver.task("delayed")
    assert millis(delayed.expires_at) == millis(delayed.due_at) + 1_000_500
    assert millis(driver.task("at").expires_at) == millis(LATER) + 1000
    assert driver.store.expire("scan") == (0, 0)


def test_a_task_that_waits_too_long_fails_in_every_queue(redis: Redis, driver: TaskDriver) -> None:
    driver.submit(task_id="ready", start_within=1000)
    driver.submit(task_id="delayed", start_within=1000, delay=1000)
    driver.submit(task_id="patient")
    too_late(redis, "ready", "delayed")
    assert driver.store.expire("scan", limit=1) == (1, 1)
    assert driver.store.expire("scan") == (1, 1)
    assert driver.store.expire("scan") == (0, 0)
    assert_expired(driver, "ready")
    assert_expired(driver, "delayed")
    assert claimed(driver.store) == ["patient"]


def test_no_agent_gets_a_late_task_even_without_a_scan(redis: Redis, driver: TaskDriver) -> None:
    for name in ("claimed", "assigned", "first"):
        driver.submit(task_id=name, start_within=1000)
    too_late(redis, "claimed", "assigned")
    assert driver.store.assign([Assignment("assigned", AGENT, BOOT)], "leader", EPOCH) == [(Answer.TERMINAL, 0)]
    assert claimed(driver.store) == ["first"]
    assert_expired(driver, "claimed")
    assert_expired(driver, "assigned")


@pytest.mark.parametrize("status", [Status.SCHEDULED, Status.DISPATCHED])
def test_a_task_assigned_in_time_does_not_start_too_late(status: Status, redis: Redis, driver: TaskDriver) -> None:
    task_id = driver.reach(status, start_within=1000)
    too_late(redis, task_id)
    assert driver.store.expire("scan") == (0, 1)
    assert driver.store.expire("scan") == (0, 0), "it is looked at again later"
    assert redis.zscore("tasks:expiring", task_id)
    assert driver.task(task_id).status is status
    assert driver.store.start([Attempt(task_id, 1)], AGENT, BOOT) == [(Answer.TERMINAL, None)]
    assert_expired(driver, task_id)
    assert driver.store.count_in_flight([AGENT]) == [0]


def test_a_late_task_that_its_agent_never_started_fails_when_it_is_taken_back(redis: Redis, driver: TaskDriver) -> None:
    task_id = driver.dispatched(start_within=1000)
    too_late(redis, task_id)
    assert driver.store.requeue([driver.task(task_id)], "STUCK", "leader", EPOCH) == [(Answer.OK, Status.PENDING)]
    assert driver.store.expire("scan") == (1, 1)
    assert_expired(driver, task_id)


@pytest.mark.parametrize("retries", [0, 3])
def test_a_task_that_started_in_time_has_no_deadline(retries: int, redis: Redis, driver: TaskDriver) -> None:
    task_id = driver.running(start_within=1000, retries=retries, retry_delay=0)
    too_late(redis, task_id)
    assert driver.store.expire("scan") == (0, 1)
    assert redis.zcard("tasks:expiring") == 0
    _, after = driver.report(task_id, failure(Reason.EXIT_CODE, "no"))
    assert after is (Status.PENDING if retries else Status.FAILED)
    assert claimed(driver.store) == ([task_id] if retries else [])


def test_a_manual_retry_restarts_the_deadline(redis: Redis, driver: TaskDriver) -> None:
    driver.submit(task_id="within", start_within=1000)
    driver.submit(task_id="by", start_by=LATER)
    driver.submit(task_id="over", start_by="2020-01-01T00:00:00Z")
    too_late(redis, "within", "by")
    assert driver.store.expire("scan") == (3, 3)
    assert driver.store.retry(["within", "by", "over"], "tester") == [Answer.OK] * 3
    within = driver.task("within")
    assert millis(within.expires_at) == millis(within.updated_at) + 1_000_000
    assert (driver.task("by").expires_at, driver.task("over").expires_at) == (LATER, "")
    assert driver.store.expire("scan") == (0, 0)
    assert sorted(claimed(driver.store)) == ["by", "over", "within"]


def test_an_invalid_stored_deadline_is_ignored(redis: Redis, driver: TaskDriver) -> None:
    driver.submit(task_id="t", start_within=1000)
    redis.hset("task:t", mapping={"expiresAt": "soon", "startBy": "noon"})
    redis.zadd("tasks:expiring", {"t": 1, "nobody": 1})
    assert driver.store.expire("scan") == (0, 2)
    assert claimed(driver.store) == ["t"]


def test_a_deleted_task_is_removed_from_the_index_of_deadlines(redis: Redis, driver: TaskDriver) -> None:
    driver.submit(task_id="t", start_by=LATER)
    driver.store.cancel(["t"], "tester")
    redis.zadd("tasks:CANCELLED", {"t": 1})
    assert driver.store.purge("scan") == 1
    assert redis.zcard("tasks:expiring") == 0


def test_the_reason_for_waiting_is_the_start_time_or_the_next_attempt(driver: TaskDriver) -> None:
    driver.submit(task_id="t", start_at=LATER)
    assert driver.store.waiting("t") == f'{{"because": "it waits for its time", "until": "{LATER}"}}'
    task_id = driver.reported(failure(Reason.EXIT_CODE, "no"), retries=1, retry_delay=1000)
    assert '"it waits for its next attempt"' in driver.store.waiting(task_id)

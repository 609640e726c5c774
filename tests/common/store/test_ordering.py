"""The order of tasks: priorities and start times."""

import pytest
from redis import Redis

from common.domain.parsing.field_types import STEP, USUAL
from common.domain.result import Reason, failure
from common.domain.status import Answer, Status
from common.domain.task import Submission
from common.store.assign import Assignment
from common.store.tasks import TaskStore
from tests.support.task_driver import AGENT, BOOT, EPOCH, TaskDriver, millis

FAILED = failure(Reason.EXIT_CODE, "no")
LATER = "2100-02-28T23:59:59.999Z"


def claimed(store: TaskStore, limit: int = 10) -> list[str]:
    return [task.task_id for task in store.claim(AGENT, BOOT, limit) or []]


def turn(redis: Redis, task_id: str) -> float:
    score = redis.zscore("queue:pending", task_id)
    assert score is not None
    return float(score)


def test_the_highest_priority_comes_first_and_then_the_oldest(driver: TaskDriver) -> None:
    for name, priority in [("a", 0), ("b", 9), ("c", 4), ("d", 9), ("e", 5), ("f", 4)]:
        driver.submit(task_id=name, priority=priority)
    assert [task.task_id for task in driver.store.ready_tasks()] == list("bdecfa")
    assert claimed(driver.store) == list("bdecfa")


@pytest.mark.parametrize(("low", "high"), [(3, 4), (0, 9)])
def test_a_task_that_has_waited_long_enough_comes_before_newer_ones(
    low: int, high: int, redis: Redis, driver: TaskDriver
) -> None:
    driver.submit(task_id="old", priority=low)
    redis.zincrby("queue:pending", -1000 * (STEP * (high - low) + 1), "old")
    driver.submit(task_id="new", priority=high)
    assert claimed(driver.store) == ["old", "new"]


def test_a_task_that_has_not_waited_long_enough_waits(redis: Redis, driver: TaskDriver) -> None:
    driver.submit(task_id="old", priority=3)
    redis.zincrby("queue:pending", -1000 * (STEP - 10), "old")
    driver.submit(task_id="new", priority=4)
    assert claimed(driver.store) == ["new", "old"]


@pytest.mark.parametrize("priority", [0, USUAL, 9])
def test_the_order_depends_on_the_ready_time_and_the_priority(priority: int, redis: Redis, driver: TaskDriver) -> None:
    """However the task got into the queue."""
    steps = 1000 * STEP * (priority - USUAL)
    spec = {"priority": priority, "retries": 1, "retry_delay": 0}
    ways = {
        "submitted": driver.submit(task_id="submitted", **spec),
        "failed": driver.reported(FAILED, task_id="failed", **spec),
        "stuck": driver.running(task_id="stuck", **spec),
        "by hand": driver.cancelled(task_id="by-hand", **spec),
    }
    driver.store.requeue([driver.task("stuck")], "STUCK", "leader", EPOCH)
    driver.store.retry(["by-hand"], "tester")
    for task_id in ways.values():
        assert turn(redis, task_id) == millis(driver.task(task_id).updated_at) - steps
    redis.delete("queue:pending")
    before = 1000 * redis.time()[0]
    driver.store.restore_queue_entries("scan")
    driver.submit(task_id="waits", delay=1000, **spec)
    redis.zadd("queue:delayed", {"waits": 1})
    driver.store.promote("scan")
    for task_id in [*ways.values(), "waits"]:
        assert before <= turn(redis, task_id) + steps <= before + 60_000


def test_an_invalid_priority_counts_as_the_default(redis: Redis, driver: TaskDriver) -> None:
    driver.submit(task_id="t")
    redis.hset("task:t", "priority", "urgent")
    redis.delete("queue:pending")
    assert driver.store.restore_queue_entries("scan") == (1, 1)
    assert abs(turn(redis, "t") - 1000 * redis.time()[0]) < STEP * 1000


def test_a_task_waits_until_it_is_due_and_is_not_assigned_before(redis: Redis, driver: TaskDriver) -> None:
    driver.submit(task_id="t", delay=1000.5)
    task = driver.task("t")
    assert (task.status, task.spec.delay) == (Status.PENDING, 1000.5)
    assert millis(task.due_at) == millis(task.created_at) + 1_000_500 == redis.zscore("queue:delayed", "t")
    assert claimed(driver.store) == []
    assert driver.store.assign([Assignment("t", AGENT, BOOT)], "leader", EPOCH) == [(Answer.STALE_STATE, 0)]
    assert (driver.store.promote("scan"), redis.llen("bell:pending")) == (0, 0)
    redis.zadd("queue:delayed", {"t": 1})
    assert (driver.store.promote("scan"), redis.llen("bell:pending")) == (1, 1)
    assert claimed(driver.store) == ["t"]


@pytest.mark.parametrize("start_at", [LATER, "2099-12-31T00:00:00Z", "2096-02-29T12:00:00+14:00", "2400-03-01T00:00Z"])
def test_a_start_time_is_exact_to_the_millisecond(start_at: str, redis: Redis, driver: TaskDriver) -> None:
    driver.submit(task_id="t", start_at=start_at)
    task = driver.task("t")
    assert task.due_at == task.spec.start_at
    assert redis.zscore("queue:delayed", "t") == millis(start_at) == millis(task.due_at)


@pytest.mark.parametrize("start_at", ["1970-01-01T00:00:00Z", "0001-01-01T00:00:00Z", "2020-02-29T23:59:59.999-12:00"])
def test_a_past_start_time_means_now(start_at: str, driver: TaskDriver) -> None:
    driver.submit(task_id="t", start_at=start_at)
    assert driver.task("t").due_at == ""
    assert claimed(driver.store) == ["t"]


def test_a_repeated_request_does_not_restart_the_delay(driver: TaskDriver) -> None:
    asked = Submission.of(content="true", delay=1000, request_id="r")
    (first,) = driver.store.submit([asked], "tester", driver.ids)
    due_at = driver.task(first.task_id).due_at
    assert driver.store.submit([asked], "tester", driver.ids)[0].answer is Answer.SAME
    assert driver.task(first.task_id).due_at == due_at
    other = Submission.of(content="true", delay=1001, request_id="r")
    assert driver.store.submit([other], "tester", driver.ids)[0].answer is Answer.CONFLICT


def test_rebuilding_a_lost_queue_starts_nothing_early(redis: Redis, driver: TaskDriver) -> None:
    driver.submit(task_id="t", start_at=LATER)
    redis.delete("queue:delayed")
    assert driver.store.restore_queue_entries("scan") == (1, 1)
    assert redis.zscore("queue:delayed", "t") == millis(LATER)
    assert claimed(driver.store) == []


def test_a_manual_retry_of_a_cancelled_task_respects_its_start_time(redis: Redis, driver: TaskDriver) -> None:
    driver.submit(task_id="t", start_at=LATER)
    driver.store.cancel(["t"], "tester")
    assert redis.zcard("queue:delayed") == 0
    assert driver.store.retry(["t"], "tester") == [Answer.OK]
    assert redis.zscore("queue:delayed", "t") == millis(LATER)


def test_a_delayed_task_waits_for_retries_like_any_other(redis: Redis, driver: TaskDriver) -> None:
    driver.submit(task_id="t", delay=1000, retries=1, retry_delay=0)
    redis.zadd("queue:delayed", {"t": 1})
    redis.hset("task:t", "dueAt", "2020-01-01T00:00:00.000Z")
    driver.store.promote("scan")
    driver.claim("t")
    driver.report("t", FAILED)
    assert claimed(driver.store) == ["t"]

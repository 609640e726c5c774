"""The ends of attempts: results, retries and their delays, lost agents, cancels and manual retries."""

import json
from dataclasses import replace
from typing import Any

import pytest
from redis import Redis

from common.domain.attempt import Attempt, FinishedAttempt, LogChunk
from common.domain.result import Reason, Result, failure, success
from common.domain.retry_time import RetryTime
from common.domain.status import Answer, Status
from common.store.assign import Assignment
from common.store.base import Limits
from common.store.keys import Keys
from common.store.leases import Leases
from common.store.tasks import TaskStore
from dts_tools.lab.until import until
from tests.conftest import OwnRedis
from tests.support.task_driver import AGENT, BOOT, EPOCH, TaskDriver, millis

FAILED = failure(Reason.EXIT_CODE, "exit code 3", exit_code=3)
STOPPED = failure(Reason.AGENT_STOPPED, "the agent was stopped")
NO_DISK = failure(Reason.AGENT_ERROR, "no space left on device")
CANCELLED = Result(Status.CANCELLED, Reason.CANCELLED, None, "cancelled")


def lose(driver: TaskDriver, task_id: str) -> tuple[Answer, Status | None]:
    """Let the lease of its agent expire. Another boot replaces it."""
    driver.leases.release(AGENT, BOOT)
    (answer,) = driver.store.requeue([driver.task(task_id)], Reason.AGENT_LOST, "leader", EPOCH)
    assert driver.leases.take(AGENT, BOOT, 60, {})
    return answer


def again(driver: TaskDriver, task_id: str) -> None:
    """Let the delay pass, and run the task again."""
    driver.store._redis.zadd(driver.store.keys.pending, {task_id: 0})
    driver.store._redis.zrem(driver.store.keys.delayed, task_id)
    driver.claim(task_id)


def test_a_success_is_stored_as_reported(driver: TaskDriver) -> None:
    task_id = driver.reported(success("hello\n", 6, exit_code=0))
    task = driver.task(task_id)
    assert task.result == success("hello\n", 6, exit_code=0)
    assert task.finished_at >= task.started_at > ""
    assert driver.store.history(task_id)[-1]["exitCode"] == 0


def test_a_final_result_has_its_reason(driver: TaskDriver) -> None:
    task_id = driver.reported(FAILED)
    assert driver.task(task_id).result == FAILED
    entry = driver.store.history(task_id)[-1]
    assert (entry["to"], entry["reason"], entry["exitCode"], entry["error"]) == (
        "FAILED",
        "EXIT_CODE",
        3,
        "exit code 3",
    )


def test_retries_are_used_up_one_by_one(redis: Redis, driver: TaskDriver) -> None:
    task_id = driver.reported(FAILED, retries=2)
    for failures in (1, 2):
        task = driver.task(task_id)
        assert (task.status, task.failures, task.attempt, task.finished_at) == (Status.PENDING, failures, failures, "")
        assert task.result == FAILED
        again(driver, task_id)
        assert driver.task(task_id).result is None
        assert driver.report(task_id, FAILED) == (Answer.OK, Status.PENDING if failures < 2 else Status.FAILED)
    assert (driver.task(task_id).failures, driver.task(task_id).attempt) == (2, 3)
    assert redis.zcard("queue:delayed") == 0


def test_a_new_attempt_has_no_data_of_the_last_one(driver: TaskDriver) -> None:
    task_id = driver.reported(failure(Reason.EXIT_CODE, "no", exit_code=1), retries=1, retry_delay=0)
    driver.store.assign([Assignment(task_id, AGENT, BOOT)], "leader", EPOCH)
    assert driver.store.start([Attempt(task_id, 2)], AGENT, BOOT)[0][0] is Answer.OK
    assert driver.task(task_id).result is None


@pytest.mark.parametrize("result", [failure(Reason.UNKNOWN_TYPE, "no such type"), success(), CANCELLED])
def test_failures_that_a_retry_would_not_change_are_final(result: Result, driver: TaskDriver) -> None:
    task_id = driver.reported(result, retries=5)
    assert driver.task(task_id).status is result.status
    assert driver.task(task_id).failures == 0


def test_a_task_that_is_handed_back_uses_no_retry_and_has_no_delay(redis: Redis, driver: TaskDriver) -> None:
    task_id = driver.reported(STOPPED)
    task = driver.task(task_id)
    assert (task.status, task.failures, task.lost) == (Status.PENDING, 0, 0)
    assert redis.zscore("queue:pending", task_id)


def test_an_agent_that_can_not_run_a_task_counts_as_a_lost_one(redis: Redis, driver: TaskDriver) -> None:
    task_id = driver.reported(NO_DISK, retries=0)
    for lost in (1, 2):
        task = driver.task(task_id)
        assert (task.status, task.lost, task.failures) == (Status.PENDING, lost, 0)
        assert redis.zscore("queue:delayed", task_id)
        again(driver, task_id)
        driver.report(task_id, NO_DISK)
    assert driver.task(task_id).status is Status.FAILED
    assert driver.task(task_id).result == NO_DISK
    (note,) = redis.lrange("tasks:dead", 0, -1)
    assert json.loads(note) | {"taskId": task_id, "lost": 3} == json.loads(note)


@pytest.mark.parametrize(
    ("jitter", "failures", "wait"), [(0, 0, 10), (0, 1, 20), (0, 3, 80), (0, 4, 100), (1, 1, 25), (1, 8, 125)]
)
def test_the_delay_before_retries_grows_up_to_its_bound(
    jitter: float, failures: int, wait: int, redis: Redis, driver: TaskDriver
) -> None:
    driver.store = TaskStore(redis, limits=Limits(longest_backoff=100), jitter=lambda: jitter)
    task_id = driver.running(retries=9, retry_delay=10)
    redis.hset(f"task:{task_id}", "failures", failures)
    driver.report(task_id, FAILED)
    entry = driver.store.history(task_id)[-1]
    due = redis.zscore("queue:delayed", task_id)
    assert due == millis(entry["at"]) + wait * 1000 == millis(entry["retryAt"])


@pytest.mark.parametrize(
    ("asked", "failures", "wait"),
    [
        ({"max_retry_delay": 30}, 1, 22.5),
        ({"max_retry_delay": 21}, 1, 21),
        ({"max_retry_delay": 30}, 3, 30),
        ({"max_retry_delay": 1000}, 5, 360),
        ({"retry_delay": 60}, 0, 67.5),
        ({"retry_delay": "6h"}, 0, 6.75 * 3600),
        ({"retry_delay": "6h"}, 5, 6.75 * 3600),
        ({"retry_delay": 0}, 5, 0),
        ({"max_retry_delay": 0}, 5, 0),
        ({"backoff": "fixed"}, 0, 10),
        ({"backoff": "fixed"}, 5, 10),
        ({"backoff": "fixed", "retry_delay": 200}, 0, 200),
        ({"backoff": "fixed", "max_retry_delay": 4}, 5, 4),
    ],
)
def test_a_task_can_set_the_delays_of_its_retries(
    asked: dict[str, Any], failures: int, wait: float, redis: Redis, driver: TaskDriver
) -> None:
    """In this store, the default bound is 100 s, and random values are always half of their range."""
    driver.store = TaskStore(redis, limits=Limits(longest_backoff=100), jitter=lambda: 0.5)
    task_id = driver.running(**{"retries": 9, "retry_delay": 10} | asked)
    redis.hset(f"task:{task_id}", "failures", failures)
    assert driver.report(task_id, FAILED) == (Answer.OK, Status.PENDING)
    entry = driver.store.history(task_id)[-1]
    assert millis(entry.get("retryAt", entry["at"])) == millis(entry["at"]) + wait * 1000


@pytest.mark.parametrize(
    ("asked", "wait"),
    [(RetryTime(900), 900), (RetryTime(0), 0), (RetryTime(at=1), 0), (RetryTime(2, at=1), 2), (RetryTime(), 10)],
)
def test_a_function_can_set_the_wait_before_its_retry(asked: RetryTime, wait: int, driver: TaskDriver) -> None:
    task_id = driver.running(retries=1, retry_delay=10, max_retry_delay=10)
    assert driver.report(task_id, replace(FAILED, retry_after=asked)) == (Answer.OK, Status.PENDING)
    entry = driver.store.history(task_id)[-1]
    assert millis(entry.get("retryAt", entry["at"])) == millis(entry["at"]) + wait * 1000
    assert entry["retryAfter"] == asked.document()
    assert driver.task(task_id).failures == 1


def test_the_date_of_a_retry_counts_by_the_clock_of_the_store(redis: Redis, driver: TaskDriver) -> None:
    task_id = driver.running(retries=1)
    date = int(driver.store.now()) + 3600
    driver.report(task_id, replace(FAILED, retry_after=RetryTime(at=date)))
    assert redis.zscore("queue:delayed", task_id) == date * 1000


@pytest.mark.parametrize(("longest", "wait"), [(300, 2), (1, 1)])
def test_the_delay_for_a_task_that_an_agent_can_not_run_grows_up_to_its_bound(
    longest: float, wait: int, redis: Redis, driver: TaskDriver
) -> None:
    driver.store = TaskStore(redis, limits=Limits(longest_backoff=longest), jitter=lambda: 1.0)
    task_id = driver.running()
    driver.report(task_id, NO_DISK)
    entry = driver.store.history(task_id)[-1]
    assert millis(entry["retryAt"]) == millis(entry["at"]) + wait * 1000


def test_a_task_that_keeps_losing_its_agents_is_given_up(redis: Redis, driver: TaskDriver) -> None:
    task_id = driver.running()
    for lost in (1, 2):
        assert lose(driver, task_id) == (Answer.OK, Status.PENDING)
        assert driver.task(task_id).lost == lost
        driver.claim(task_id)
    assert lose(driver, task_id) == (Answer.OK, Status.FAILED)
    result = driver.task(task_id).result
    assert result
    assert (result.reason, result.error) == (Reason.AGENT_LOST, "its agent was lost 3 time(s); see its history")
    (note,) = redis.lrange("tasks:dead", 0, -1)
    assert json.loads(note) | {"taskId": task_id, "lost": 3} == json.loads(note)


def test_the_list_of_given_up_tasks_is_limited(redis: Redis, driver: TaskDriver) -> None:
    task_id = driver.running(on_agent_lost="fail")
    redis.rpush("tasks:dead", *["{}"] * 10_000)
    lose(driver, task_id)
    assert redis.llen("tasks:dead") == 10_000
    assert task_id in str(redis.lindex("tasks:dead", 0))


def test_a_task_can_choose_to_fail_when_its_agent_is_lost(driver: TaskDriver) -> None:
    task_id = driver.running(on_agent_lost="fail", retries=3)
    assert lose(driver, task_id) == (Answer.OK, Status.FAILED)


@pytest.mark.parametrize("status", [Status.SCHEDULED, Status.DISPATCHED])
def test_an_agent_lost_before_the_start_is_not_counted(status: Status, driver: TaskDriver) -> None:
    task_id = driver.reach(status, on_agent_lost="fail")
    assert lose(driver, task_id) == (Answer.OK, Status.PENDING)
    assert driver.task(task_id).lost == 0


def test_a_stuck_task_is_taken_back_without_using_up_a_retry(driver: TaskDriver) -> None:
    task_id = driver.running()
    assert driver.store.requeue([driver.task(task_id)], "STUCK", "leader", EPOCH) == [(Answer.OK, Status.PENDING)]
    assert driver.task(task_id).lost == 0


@pytest.mark.parametrize(
    ("result", "after"),
    [
        (success(), Status.SUCCESS),
        (CANCELLED, Status.CANCELLED),
        (FAILED, Status.CANCELLED),
        (STOPPED, Status.CANCELLED),
        (NO_DISK, Status.CANCELLED),
        (failure(Reason.UNKNOWN_TYPE, "no such type"), Status.FAILED),
    ],
)
def test_a_requested_cancel_prevents_another_attempt_but_does_not_change_a_result(
    result: Result, after: Status, driver: TaskDriver
) -> None:
    task_id = driver.running(retries=1)
    driver.store.cancel([task_id], "tester")
    assert driver.task(task_id).cancel_requested
    assert driver.report(task_id, result) == (Answer.OK, after)
    ended = driver.task(task_id).result
    assert ended
    assert ended.reason == (Reason.CANCELLED if after is Status.CANCELLED else result.reason)


def test_a_failure_without_retries_is_a_failure_even_if_a_cancel_was_requested(driver: TaskDriver) -> None:
    task_id = driver.running()
    driver.store.cancel([task_id], "tester")
    assert driver.report(task_id, FAILED) == (Answer.OK, Status.FAILED)


@pytest.mark.parametrize("lost", [0, 2])
def test_a_task_with_a_requested_cancel_is_cancelled_instead_of_taken_back(
    lost: int, redis: Redis, driver: TaskDriver
) -> None:
    task_id = driver.running()
    redis.hset(f"task:{task_id}", "lost", lost)
    driver.store.cancel([task_id], "tester")
    assert lose(driver, task_id) == (Answer.OK, Status.CANCELLED)
    assert redis.llen("tasks:dead") == 0


def test_a_task_with_a_requested_cancel_is_cancelled_when_the_agent_can_not_run_it(
    redis: Redis, driver: TaskDriver
) -> None:
    task_id = driver.running()
    redis.hset(f"task:{task_id}", "lost", 2)
    driver.store.cancel([task_id], "tester")
    assert driver.report(task_id, NO_DISK) == (Answer.OK, Status.CANCELLED)


def test_the_agent_is_notified_of_each_cancel_request(own_redis: OwnRedis) -> None:
    """On a server of its own, because a channel has the messages of all databases."""
    redis = own_redis().client()
    driver = TaskDriver(TaskStore(redis), Leases(redis, Keys()))
    task_id = driver.running()
    listening = redis.pubsub(ignore_subscribe_messages=True)  # type: ignore[no-untyped-call]
    listening.subscribe(f"control:{AGENT}")
    listening.get_message(timeout=30)
    for _ in range(2):
        driver.store.cancel([task_id], "tester")
        told = listening.get_message(timeout=30)
        assert told
        assert told["data"] == task_id
    listening.close()


def test_a_cancelled_task_has_no_data_of_an_earlier_attempt(driver: TaskDriver) -> None:
    task_id = driver.reported(FAILED, retries=3)
    driver.store.cancel([task_id], "tester")
    assert driver.task(task_id).result == Result(Status.CANCELLED, Reason.CANCELLED)


def test_a_manual_retry_starts_again_and_the_history_keeps_the_old_result(driver: TaskDriver) -> None:
    task_id = driver.reported(Result(Status.FAILED, Reason.EXIT_CODE, 3, 'it said "no"', "tail\n", 5), retries=0)
    assert driver.store.retry([task_id], "somebody") == [Answer.OK]
    task = driver.task(task_id)
    assert (task.status, task.attempt, task.failures, task.lost, task.result) == (Status.PENDING, 1, 0, 0, None)
    assert (task.started_at, task.finished_at, task.cancel_requested) == ("", "", False)
    entry = driver.store.history(task_id)[-1]
    assert entry["was"] == {"reason": "EXIT_CODE", "exitCode": "3", "error": 'it said "no"', "result": "tail\n"}
    assert driver.claim(task_id).attempt == 2


def test_a_manual_retry_resets_all_budgets(redis: Redis, driver: TaskDriver) -> None:
    task_id = driver.running(retries=1)
    redis.hset(f"task:{task_id}", mapping={"failures": 1, "lost": 2})
    driver.report(task_id, FAILED)
    driver.store.retry([task_id], "somebody")
    driver.claim(task_id)
    assert driver.report(task_id, FAILED) == (Answer.OK, Status.PENDING)


def test_a_late_report_of_an_earlier_attempt_changes_nothing(driver: TaskDriver) -> None:
    task_id = driver.running(retries=1)
    earlier = driver.task(task_id)
    driver.report(task_id, FAILED)
    again(driver, task_id)
    late = FinishedAttempt(earlier, success(), LogChunk(earlier, 0, ""))
    assert driver.store.report([late], AGENT) == [(Answer.STALE_ATTEMPT, Status.RUNNING)]


def test_a_lease_that_expired_is_gone(redis: Redis, driver: TaskDriver) -> None:
    task_id = driver.running()
    Leases(redis, driver.store.keys).renew(AGENT, BOOT, 0.001)
    until(lambda: not driver.store.leases([AGENT])[AGENT], what="the lease to expire")
    assert driver.store.requeue([driver.task(task_id)], Reason.AGENT_LOST, "leader", EPOCH) == [
        (Answer.OK, Status.PENDING)
    ]
    assert driver.store.history(task_id)[-1]["epoch"] == EPOCH, "it is kept in which term it was taken back"


def test_the_history_of_a_lost_attempt_has_the_proof_of_the_next_boot(driver: TaskDriver) -> None:
    told = {"before": BOOT, "proof": '{"by":"fence","signals":[["KILL",2]],"seconds":0.01}'}
    tasks = [driver.running(), driver.running()]
    driver.leases.release(AGENT, BOOT)
    assert driver.leases.take(AGENT, "next", 60, {"before": "an earlier one", "proof": "{}"})
    driver.store.requeue([driver.task(tasks[0])], Reason.AGENT_LOST, "leader", EPOCH)
    driver.leases.release(AGENT, "next")
    assert driver.leases.take(AGENT, "next", 60, told)
    driver.store.requeue([driver.task(tasks[1])], Reason.AGENT_LOST, "leader", EPOCH)
    one, other = (driver.store.history(task_id)[-1] for task_id in tasks)
    assert "proof" not in one, "of that boot the next one told nothing"
    assert other["proof"] == {"by": "fence", "signals": [["KILL", 2]], "seconds": 0.01}

"""Final tasks are deleted with all their data when their retention ends. Others are not."""

import pytest
from redis import Redis

from common.domain.attempt import LogChunk
from common.domain.status import FINAL, Status
from common.domain.task import Submission
from common.features.audit.entry import AuditEntry, AuditQuery
from common.store.base import Limits
from common.store.tasks import TaskStore
from tests.support.task_driver import AGENT, TaskDriver

RETENTION = 86_400.0


@pytest.fixture
def driver(driver: TaskDriver, redis: Redis) -> TaskDriver:
    driver.store = TaskStore(redis, limits=Limits(retention=RETENTION))
    return driver


def age(redis: Redis, status: Status, task_id: str, seconds: float = RETENTION + 1) -> None:
    """Make the last change of the task older."""
    redis.zincrby(f"tasks:{status}", -seconds * 1000, task_id)


@pytest.mark.parametrize("status", sorted(FINAL))
def test_nothing_of_a_task_is_left_after_its_retention(status: Status, redis: Redis, driver: TaskDriver) -> None:
    task_id = driver.reach(status, request_id="r")
    assert driver.store.purge("scan") == 0
    age(redis, status, task_id)
    assert driver.store.purge("scan") == 1
    assert {str(key) for key in redis.scan_iter()} <= {
        "agent:agent-1",
        "agents:known",
        "agents:seen",
        "scheduler:epoch",
        "bell:pending",
    }
    (submitted,) = driver.store.submit([Submission.of(content="false", request_id="r")], "tester", driver.ids)
    assert driver.task(submitted.task_id).attempt == 0


def test_a_live_tail_that_an_older_release_has_left_is_deleted_too(redis: Redis, driver: TaskDriver) -> None:
    task_id = driver.reach(Status.SUCCESS)
    redis.hset(f"task:{task_id}", "liveTail", "1 512 512 512 513")
    redis.set(f"task:{task_id}:tail", "x")
    age(redis, Status.SUCCESS, task_id)
    driver.store.purge("scan")
    assert not redis.keys("task:*")


def test_the_logs_of_all_attempts_are_deleted_too(redis: Redis, driver: TaskDriver) -> None:
    task_id = driver.running()
    for _ in range(3):
        task = driver.task(task_id)
        driver.store.log([LogChunk(task, 0, "output")], AGENT)
        driver.store.requeue([task], "STUCK", "leader", 5)
        driver.claim(task_id)
    driver.store.requeue([driver.task(task_id)], "STUCK", "leader", 5)
    driver.store.cancel([task_id], "tester")
    assert len(list(redis.scan_iter(match="*:log:*"))) == 3
    age(redis, Status.CANCELLED, task_id)
    assert driver.store.purge("scan") == 1
    assert list(redis.scan_iter(match="task:*")) == []


def test_a_task_that_has_not_ended_stays_however_old_it_is(redis: Redis, driver: TaskDriver) -> None:
    for status in set(Status) - FINAL:
        age(redis, status, driver.reach(status))
    assert driver.store.purge("scan") == 0


@pytest.mark.parametrize("cancelled_again", [False, True])
def test_a_task_that_is_retried_meanwhile_stays(
    cancelled_again: bool, redis: Redis, driver: TaskDriver, monkeypatch: pytest.MonkeyPatch
) -> None:
    task_id = driver.cancelled()
    age(redis, Status.CANCELLED, task_id)
    ask = driver.store._scripts.call

    def after_a_retry(name: str, *args: object, **options: object) -> object:
        if name == "purge":
            monkeypatch.undo()
            driver.store.retry([task_id], "somebody")
            if cancelled_again:
                driver.store.cancel([task_id], "somebody")
        return ask(name, *args, **options)  # type: ignore[arg-type]

    monkeypatch.setattr(driver.store._scripts, "call", after_a_retry)
    assert driver.store.purge("scan") == 0
    assert driver.task(task_id).status is (Status.CANCELLED if cancelled_again else Status.PENDING)


def test_a_wrong_index_entry_does_not_delete_a_live_task(redis: Redis, driver: TaskDriver) -> None:
    task_id = driver.running()
    redis.zadd("tasks:CANCELLED", {task_id: 1})
    assert driver.store.purge("scan") == 0
    assert driver.task(task_id).status is Status.RUNNING
    redis.zrem("tasks:CANCELLED", task_id)


def test_a_retried_task_has_its_full_retention_again(redis: Redis, driver: TaskDriver) -> None:
    task_id = driver.cancelled()
    age(redis, Status.CANCELLED, task_id)
    driver.store.retry([task_id], "somebody")
    driver.store.cancel([task_id], "somebody")
    assert driver.store.purge("scan") == 0


def test_one_call_deletes_a_limited_number(redis: Redis, driver: TaskDriver) -> None:
    for _ in range(5):
        age(redis, Status.CANCELLED, driver.cancelled())
    assert driver.store.purge("scan", limit=2) == 2
    assert driver.store.purge("scan") == 3


def test_invalid_tasks_are_deleted_too(redis: Redis, driver: TaskDriver) -> None:
    names = [driver.cancelled(task_id=name) for name in ("gone", "text", "garbage", "whole")]
    redis.delete("task:gone", "task:text")
    redis.set("task:text", "somebody's")
    redis.hset("task:garbage", "attempt", "many")
    for name in names:
        age(redis, Status.CANCELLED, name)
    assert driver.store.purge("scan", limit=4) == 4
    assert redis.zcard("tasks:all") == 0
    assert list(redis.scan_iter(match="task:*")) == []


@pytest.mark.parametrize("attempts", ["4999", "5000", "12001", "9" * 4400])
def test_all_logs_are_deleted_however_many_attempts_there_were(attempts: str, redis: Redis, driver: TaskDriver) -> None:
    many, other = driver.cancelled(), driver.cancelled()
    redis.hset(f"task:{many}", "attempt", attempts)
    if len(attempts) < 9:
        redis.mset({f"task:{many}:log:{attempt}": "x" for attempt in range(1, int(attempts) + 1)})
    for task_id in (many, other):
        age(redis, Status.CANCELLED, task_id)
    assert driver.store.purge("scan") == 2
    assert redis.keys("task:*") == []


def test_old_entries_of_the_audit_log_are_deleted(redis: Redis) -> None:
    store = TaskStore(redis, limits=Limits(audit_entries=1000))
    with redis.pipeline(transaction=False) as pipe:
        for number in range(1, 301):
            pipe.xadd("audit", {"verb": "task.submit", "ids": "old"}, id=f"{number}-1")
        pipe.execute()
    store.audit([AuditEntry("task.submit", ["new"])])
    # Redis deletes entries in portions, so a few may stay for a while.
    assert store.trim_audit() > 200
    assert store.audit_page(AuditQuery(about="new"))[0]
    store.audit([AuditEntry("task.submit", ["more"])] * 2000)
    store.trim_audit()
    assert 1000 <= redis.xlen("audit") < 1200

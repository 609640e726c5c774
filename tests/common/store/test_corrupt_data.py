"""Data of a task that another program changed is reported, and affects no other task."""

import logging
from collections.abc import Callable

import pytest
from redis import Redis

from common.domain.attempt import Attempt, FinishedAttempt, LogChunk
from common.domain.errors import CorruptTask
from common.domain.result import Reason, success
from common.domain.status import Answer, Status
from common.domain.task import Submission
from common.store.assign import Assignment
from common.store.leases import Leases
from common.store.tasks import TaskStore
from tests.support.task_driver import AGENT, BOOT, EPOCH, TaskDriver

Spoil = Callable[[Redis], object]


def text(redis: Redis) -> None:
    redis.set("task:t", "somebody's")


def field(name: str, value: str | None) -> Spoil:
    def spoil(redis: Redis) -> object:
        return redis.hdel("task:t", name) if value is None else redis.hset("task:t", name, value)

    return spoil


UNREADABLE: dict[str, Spoil] = {
    "another type": text,
    "no status": field("status", None),
    "an unknown status": field("status", "WAITING"),
    "no attempt": field("attempt", None),
    "an attempt that is no number": field("attempt", "first"),
    "no name": field("name", None),
    "a timeout that is no number": field("timeout", "long"),
    "args that are no JSON": field("args", "[1,"),
    "args nested without end": field("args", "[" * 100_000),
    "a list that is none": lambda redis: redis.hset("task:t", mapping={"argv": "1", "content": "{"}),
    "an unknown reason": field("reason", "BAD_LUCK"),
}


# The store stays inconsistent, which the fixture `driver` would report.
@pytest.fixture
def driver(redis: Redis, store: TaskStore) -> TaskDriver:
    return TaskDriver(store, Leases(redis, store.keys))


@pytest.mark.parametrize("how", UNREADABLE)
def test_an_unreadable_task_is_reported(how: str, redis: Redis, driver: TaskDriver) -> None:
    driver.submit(task_id="t")
    UNREADABLE[how](redis)
    with pytest.raises(CorruptTask):
        driver.store.get("t")
    with pytest.raises(CorruptTask):
        driver.store.get_many(["t", "t"])


@pytest.mark.parametrize("how", UNREADABLE)
def test_lists_contain_the_other_tasks(
    how: str, redis: Redis, driver: TaskDriver, caplog: pytest.LogCaptureFixture
) -> None:
    for name in ("a", "t", "b"):
        driver.submit(task_id=name)
    UNREADABLE[how](redis)
    with caplog.at_level(logging.WARNING):
        assert [task.task_id for task in driver.store.page().tasks] == ["b", "a"]
    assert "left out" in caplog.text
    assert [task.task_id for task in driver.store.page(Status.PENDING, limit=2).tasks] == ["b"]
    assert [task.task_id for task in driver.store.in_status(Status.PENDING, 10)] == ["a", "b"]


@pytest.mark.parametrize("how", UNREADABLE)
def test_an_agent_gets_the_other_tasks(how: str, redis: Redis, driver: TaskDriver) -> None:
    for name in ("a", "t", "b"):
        driver.submit(task_id=name)
    UNREADABLE[how](redis)
    assert [task.task_id for task in driver.store.claim(AGENT, BOOT, 10) or []] == ["a", "b"]
    assert driver.store.claim(AGENT, BOOT, 10) == []
    assert driver.store.counts()[Status.RUNNING] == 2


FIELDS = {
    "no name": "name is missing",
    "a timeout that is no number": "timeout is 'long'",
    "args that are no JSON": "args is '[1,'",
    "args nested without end": "args is '[[[",
    "a list that is none": "content is '{'",
    "an unknown reason": "reason is 'BAD_LUCK'",
}


@pytest.mark.parametrize("how", FIELDS)
def test_a_claimed_task_that_is_invalid_fails_with_the_name_of_the_field(
    how: str, redis: Redis, driver: TaskDriver, caplog: pytest.LogCaptureFixture
) -> None:
    driver.submit(task_id="t", retries=5)
    UNREADABLE[how](redis)
    assert driver.store.claim(AGENT, BOOT, 10) == []
    status, reason, error = redis.hmget("task:t", "status", "reason", "error")
    assert (status, reason) == ("FAILED", "UNREADABLE")
    assert FIELDS[how] in str(error)
    assert FIELDS[how] in caplog.text
    assert driver.store.counts()[Status.FAILED] == 1
    assert [entry["verb"] for entry in driver.store.history("t")] == ["submit", "assign", "start", "report"]


@pytest.mark.parametrize("how", FIELDS)
def test_an_invalid_task_fails_at_the_start_gate_and_the_others_start(
    how: str, redis: Redis, driver: TaskDriver
) -> None:
    for name in ("a", "t", "b"):
        driver.dispatched(task_id=name, retries=5)
    UNREADABLE[how](redis)
    for others in (Answer.OK, Answer.SAME):
        answers = driver.store.start([Attempt(name, 1) for name in ("a", "t", "b")], AGENT, BOOT)
        assert [answer for answer, _ in answers] == [others, Answer.TERMINAL, others]
        assert [task and task.task_id for _, task in answers] == ["a", None, "b"]
    status, reason, error = redis.hmget("task:t", "status", "reason", "error")
    assert (status, reason) == ("FAILED", "UNREADABLE")
    assert FIELDS[how] in str(error)
    assert [entry["verb"] for entry in driver.store.history("t")] == [
        "submit",
        "assign",
        "dispatched",
        "start",
        "report",
    ]
    assert driver.store.count_in_flight([AGENT]) == [2]


@pytest.mark.parametrize(
    ("name", "value"),
    [("attempt", "1.5"), ("attempt", "-1"), ("attempt", "1e3"), ("attempt", "0x1"), ("taskId", "b")],
)
def test_a_task_with_an_invalid_attempt_or_another_id_is_never_granted(
    name: str, value: str, redis: Redis, driver: TaskDriver
) -> None:
    driver.submit(task_id="t")
    redis.hset("task:t", name, value)
    assert driver.store.assign([Assignment("t", AGENT, BOOT)], "leader", EPOCH) == [(Answer.NOT_FOUND, 0)]
    redis.zadd("queue:pending", {"t": 0})
    assert driver.store.claim(AGENT, BOOT, 10) == []
    assert redis.hget("task:t", "status") == "PENDING"


def test_an_unknown_field_is_ignored(redis: Redis, driver: TaskDriver) -> None:
    driver.submit(task_id="t")
    redis.hset("task:t", "colour", "blue")
    assert driver.task("t").status is Status.PENDING


def test_every_verb_treats_a_key_of_another_type_as_missing(redis: Redis, driver: TaskDriver) -> None:
    task = driver.task(driver.running(task_id="t"))
    other = driver.task(driver.running(task_id="other"))
    text(redis)
    store, log = driver.store, LogChunk(task, 0, "x")
    assert store.submit([Submission.of(task_id="t", content="true")], "x", driver.ids)[0].answer is Answer.CONFLICT
    assert store.assign([Assignment("t", AGENT, BOOT)], "leader", EPOCH)[0][0] is Answer.NOT_FOUND
    assert store.mark_dispatched([Attempt("t", 1)], "leader", EPOCH) == [Answer.NOT_FOUND]
    assert store.start([Attempt("t", 1)], AGENT, BOOT) == [(Answer.NOT_FOUND, None)]
    assert store.log([log, LogChunk(other, 0, "x")], AGENT) == [Answer.NOT_FOUND, Answer.OK]
    assert store.requeue([task], "STUCK", "leader", EPOCH) == [(Answer.NOT_FOUND, None)]
    assert store.cancel(["t"], "x") == [Answer.NOT_FOUND]
    assert store.retry(["t"], "x") == [Answer.NOT_FOUND]
    ends = [FinishedAttempt(of, success(), LogChunk(of, 0, "")) for of in (task, other)]
    assert store.report(ends, AGENT) == [(Answer.NOT_FOUND, None), (Answer.OK, Status.SUCCESS)]
    assert redis.get("task:t") == "somebody's"


def test_an_end_with_a_damaged_history_delays_the_others_only_once(redis: Redis, driver: TaskDriver) -> None:
    corrupt, good = driver.running(), driver.running()
    redis.delete(driver.store.keys.history(corrupt))
    redis.set(driver.store.keys.history(corrupt), "not a list")
    tasks = driver.store.get_many([corrupt, good])
    ends = [FinishedAttempt(task, success(), LogChunk(task, 0, ""), 0.1) for task in tasks if task]
    with pytest.raises(CorruptTask):
        driver.store.report(ends, AGENT)
    # Like an agent, which has no other way.
    assert driver.store.report(ends, AGENT) == [(Answer.SAME, Status.SUCCESS), (Answer.OK, Status.SUCCESS)]


def test_a_hash_of_another_program_is_not_overwritten(redis: Redis, driver: TaskDriver) -> None:
    redis.hset("task:t", "colour", "blue")
    (submitted,) = driver.store.submit([Submission.of(task_id="t", content="true")], "x", driver.ids)
    assert submitted.answer is Answer.CONFLICT
    assert redis.hgetall("task:t") == {"colour": "blue"}


def test_invalid_budgets_count_as_zero(redis: Redis, driver: TaskDriver) -> None:
    task_id = driver.running(task_id="t", retries=3)
    task = driver.task(task_id)
    redis.hset("task:t", mapping={"failures": "some", "lost": "some", "retries": "some", "retryDelay": "some"})
    end = FinishedAttempt(task, success(), LogChunk(task, 0, ""))
    assert driver.store.report([end], AGENT) == [(Answer.OK, Status.SUCCESS)]
    assert redis.hmget("task:t", "failures", "lost") == ["0", "0"]


def test_running_tasks_are_not_lost_if_the_lease_is_damaged(redis: Redis, driver: TaskDriver) -> None:
    task = driver.task(driver.running())
    redis.set(driver.store.keys.agent(AGENT), "somebody's")
    with pytest.raises(CorruptTask):
        driver.store.requeue([task], Reason.AGENT_LOST, "leader", EPOCH)
    assert driver.task(task.task_id).status is Status.RUNNING

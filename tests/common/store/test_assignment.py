"""Agents that get no new tasks, and the reasons stored with waiting tasks."""

import json

from redis import Redis

from common.domain.status import Answer, Status
from common.store.assign import Assignment, Deferral
from common.store.tasks import TaskStore
from tests.support.store_invariants import assert_consistent
from tests.support.task_driver import AGENT, BOOT, EPOCH, TaskDriver


def give(driver: TaskDriver, *task_ids: str, limit: int = 10) -> list[Answer]:
    assignments = [Assignment(task_id, AGENT, BOOT, limit) for task_id in task_ids]
    return [answer for answer, _ in driver.store.assign(assignments, "leader", EPOCH)]


def test_the_store_enforces_the_limit_of_an_agent(driver: TaskDriver, store: TaskStore) -> None:
    tasks = [driver.submit() for _ in range(4)]
    assert give(driver, *tasks, limit=3) == [Answer.OK] * 3 + [Answer.FULL]
    assert store.count_in_flight([AGENT]) == [3]
    assert [task.task_id for task in store.in_flight_tasks(AGENT)] == tasks[:3]
    store.cancel(tasks[:1], "tester")
    assert give(driver, tasks[3], limit=3) == [Answer.OK]


def test_an_invalid_entry_in_the_queue_is_removed_by_an_assignment(
    driver: TaskDriver, store: TaskStore, redis: Redis
) -> None:
    wrongly = [driver.running(), driver.cancelled()]
    redis.zadd("queue:pending", dict.fromkeys(wrongly, 0))
    assert give(driver, *wrongly) == [Answer.STALE_STATE, Answer.TERMINAL]
    assert store.ready_tasks() == []


def test_a_drained_agent_gets_no_tasks_until_it_is_resumed(driver: TaskDriver, store: TaskStore) -> None:
    task_id = driver.submit()
    assert [store.drain(AGENT, "tester"), store.drain(AGENT, "tester")] == [Answer.OK, Answer.SAME]
    assert store.cordoned_agents() == {AGENT: "drained"}
    assert give(driver, task_id) == [Answer.SHUT]
    assert [store.resume(AGENT, "tester"), store.resume(AGENT, "tester")] == [Answer.OK, Answer.SAME]
    assert store.cordoned_agents() == {}
    assert give(driver, task_id) == [Answer.OK]


def test_quarantine_ends_automatically_or_by_a_user(driver: TaskDriver, store: TaskStore, redis: Redis) -> None:
    task_id = driver.submit()
    store.quarantine(AGENT, 60, "leader")
    assert store.cordoned_agents() == {AGENT: "quarantined"}
    assert give(driver, task_id) == [Answer.SHUT]
    redis.zincrby("agents:quarantined", -61_000, AGENT)
    assert store.cordoned_agents() == {}
    assert give(driver, task_id) == [Answer.OK]
    store.quarantine(AGENT, 60, "leader")
    assert store.resume(AGENT, "tester") is Answer.OK
    assert store.cordoned_agents() == {}


def test_a_task_without_a_matching_agent_is_deferred_and_returns(
    driver: TaskDriver, store: TaskStore, redis: Redis
) -> None:
    odd, usual = driver.submit(), driver.submit()
    why = json.dumps({"because": "no agent runs it"})
    assert store.defer([Deferral(odd, why, delay=60)], "leader", EPOCH) is Answer.OK
    assert [task.task_id for task in store.ready_tasks()] == [usual]
    assert store.waiting(odd) == why
    assert_consistent(redis, store.keys)
    redis.zincrby("queue:delayed", -61_000, odd)
    store.promote("leader")
    assert [task.task_id for task in store.ready_tasks()] == [usual, odd]
    assert give(driver, odd) == [Answer.OK]
    assert store.waiting(odd) == "", "what it waited for is over"


def test_a_task_with_a_reason_keeps_its_place(driver: TaskDriver, store: TaskStore) -> None:
    first, second = driver.submit(), driver.submit()
    store.defer([Deferral(first, "{}")], "leader", EPOCH)
    assert [task.task_id for task in store.ready_tasks()] == [first, second]
    assert store.waiting(first) == "{}"


def test_only_ready_tasks_are_deferred_and_only_by_the_leader(
    driver: TaskDriver, store: TaskStore, redis: Redis
) -> None:
    running, gone, ready = driver.running(), "no-such-task", driver.submit()
    assert store.defer([Deferral(one, "{}", 60) for one in (running, gone)], "leader", EPOCH) is Answer.OK
    assert store.waiting(running) == ""
    assert store.defer([Deferral(ready, "{}", 60)], "leader", EPOCH - 1) is Answer.FENCED
    assert store.waiting(ready) == ""
    assert driver.task(ready).status is Status.PENDING
    assert_consistent(redis, store.keys)


def test_tasks_without_a_matching_agent_are_counted_until_they_are_assigned_or_cancelled(
    driver: TaskDriver, store: TaskStore, redis: Redis
) -> None:
    odd, strange, full = driver.submit(), driver.submit(), driver.submit()
    why = json.dumps({"because": "can't be placed: 1 run no SQL"})
    store.defer([Deferral(odd, why, 60), Deferral(strange, why, 60), Deferral(full, "{}")], "leader", EPOCH)
    assert [task.task_id for task in store.unplaceable()] == [odd, strange]
    assert store.unplaceable_waits()[0] == 2
    store.cancel([odd], "tester")
    redis.zincrby("queue:delayed", -61_000, strange)
    store.promote("leader")
    assert give(driver, strange) == [Answer.OK]
    assert store.unplaceable_waits() == (0, 0.0)

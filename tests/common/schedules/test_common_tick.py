"""Tasks that wait for others wake a resting leader together."""

from common.clock import SystemClock
from common.domain.ids import IdGenerator
from common.domain.task import Submission
from tests.common.schedules.conftest import ScheduleHarness


def test_tasks_that_began_to_wait_at_different_times_are_soon_checked_together(harness: ScheduleHarness) -> None:
    store, ids = harness.store, IdGenerator(SystemClock())
    store.submit([Submission.of(task_id="tomorrow", content="true", delay=86_400)], "ann", ids)
    for name in "abc":
        harness.now += 1.5
        store.submit([Submission.of(task_id=name, content="true", needs=["tomorrow"])], "ann", ids)
    for _ in range(48):
        harness.now += 0.5
        store.promote("leader")
    (check,) = {harness.redis.zscore("queue:delayed", name) for name in "abc"}
    assert check
    assert 0 < check / 1000 - harness.now <= 5


def test_a_task_behind_a_long_wait_is_checked_twice_a_minute_and_follows_at_once(harness: ScheduleHarness) -> None:
    store, ids, checks = harness.store, IdGenerator(SystemClock()), []
    store.submit([Submission.of(task_id="tomorrow", content="true", delay=86_400)], "ann", ids)
    store.submit([Submission.of(task_id="then", content="true", needs=["tomorrow"], when="always")], "ann", ids)
    for _ in range(240):
        harness.now += 1
        checks.append(store.promote("leader"))
    assert sum(checks[120:]) == 4
    store.cancel(["tomorrow"], "ann")
    store.promote("leader")
    assert [task.task_id for task in store.ready_tasks()] == ["then"]


def test_among_very_many_waiting_tasks_the_checks_become_rare(harness: ScheduleHarness) -> None:
    store, ids = harness.store, IdGenerator(SystemClock())
    store.submit([Submission.of(task_id="tomorrow", content="true", delay=86_400)], "ann", ids)
    store.submit([Submission.of(task_id="then", content="true", needs=["tomorrow"], when="always")], "ann", ids)
    harness.redis.zadd("queue:delayed", {f"other-{number}": 10**14 for number in range(5000)})
    checks = []
    for _ in range(4):
        harness.now += 40
        checks.append(store.promote("leader"))
    assert checks == [1, 0, 0, 1]
    store.cancel(["tomorrow"], "ann")
    store.promote("leader")
    assert [task.task_id for task in store.ready_tasks()] == ["then"]

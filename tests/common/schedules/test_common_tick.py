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
    for _ in range(60):
        harness.now += 0.5
        store.promote("leader")
    (check,) = {harness.redis.zscore("queue:delayed", name) for name in "abc"}
    assert check
    assert 0 < check / 1000 - harness.now <= 5

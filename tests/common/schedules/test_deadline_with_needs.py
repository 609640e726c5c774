"""`startWithin` counts from when a task could have started."""

import pytest

from common.clock import SystemClock
from common.domain.ids import IdGenerator
from common.domain.task import Submission
from tests.common.schedules.conftest import ScheduleHarness


@pytest.mark.parametrize("retried", [False, True])
def test_it_does_not_count_while_the_task_waits_for_its_needs(harness: ScheduleHarness, retried: bool) -> None:
    store, ids = harness.store, IdGenerator(SystemClock())

    def status_after(seconds: float) -> str:
        store.promote("leader")
        harness.now += seconds
        store.expire("leader")
        return str(harness.redis.hget("task:then", "status"))

    store.submit([Submission.of(task_id="first", content="true")], "ann", ids)
    then = Submission.of(task_id="then", content="true", needs=["first"], when="always", start_within=10)
    store.submit([then], "ann", ids)
    if retried:
        store.cancel(["then"], "ann")
        store.retry(["then"], "ann")
    assert status_after(3600) == "PENDING"
    store.cancel(["first"], "ann")
    assert [status_after(9), status_after(2)] == ["PENDING", "FAILED"]

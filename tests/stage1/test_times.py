"""When tasks run: not before their start time, not after their deadline, and by priority."""

from datetime import UTC, datetime, timedelta

import pytest

from common.domain.result import Reason
from common.domain.status import Status
from dts_tools.lab.until import until
from tests.support.queue_client import QueueClient


@pytest.fixture
def shared(shared_agent: QueueClient) -> QueueClient:
    return shared_agent


def test_a_task_starts_soon_after_it_is_due_and_not_before(shared: QueueClient) -> None:
    task = shared.ended(shared.push(delay=0.5))
    assert task.status is Status.SUCCESS
    assert datetime.fromisoformat(task.due_at) - datetime.fromisoformat(task.created_at) == timedelta(seconds=0.5)
    assert task.started_at >= task.due_at


def test_a_task_that_can_not_start_in_time_never_runs(shared: QueueClient) -> None:
    over = (datetime.now(UTC) - timedelta(seconds=1)).isoformat()
    task = shared.ran(startBy=over)
    assert (task.status, task.attempt) == (Status.FAILED, 0)
    assert task.result
    assert task.result.reason is Reason.EXPIRED


@pytest.mark.long
def test_a_task_that_waits_for_an_agent_fails_in_time(shared: QueueClient) -> None:
    """Other tasks use all slots one after the other. The waiting ones still fail in time."""
    slots = int(until(lambda: shared.store.leases(["agent-1"])["agent-1"].get("slots")))
    long = [shared.running(shared.push("sleep 600")).task_id for _ in range(slots)]
    waits = shared.push(startWithin=0.3)
    task = shared.ended(waits)
    assert task.result
    assert (task.status, task.result.reason, task.attempt) == (Status.FAILED, Reason.EXPIRED, 0)
    for task_id in long:
        shared.cancel(task_id)
        shared.ended(task_id)


@pytest.mark.long
def test_the_task_with_the_highest_priority_runs_next(shared: QueueClient) -> None:
    slots = int(until(lambda: shared.store.leases(["agent-1"])["agent-1"].get("slots")))
    long = [shared.running(shared.push("sleep 600")).task_id for _ in range(slots)]
    ids = [shared.push(priority=priority) for priority in (0, 4, 9)]
    until(lambda: all(shared.store.get_many(ids)))
    for task_id in long:
        shared.cancel(task_id)
    started = [task.started_at for task in shared.succeeded(*ids)]
    assert started == sorted(started, reverse=True)

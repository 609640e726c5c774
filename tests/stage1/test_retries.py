"""Retries: failed tasks run again after a delay. Problems of the agent use up no retry."""

from datetime import datetime, timedelta
from typing import Any

import pytest

from common.domain.result import Reason
from common.domain.status import Answer, Status
from common.domain.task import Task
from dts_tools.lab.until import until
from tests.support.queue_client import QueueClient

DELAY = 0.1


@pytest.fixture
def shared(shared_agent: QueueClient) -> QueueClient:
    return shared_agent


def reports(queue_client: QueueClient, task_id: str) -> list[dict[str, Any]]:
    return [entry for entry in queue_client.store.history(task_id) if entry["verb"] == "report"]


def at(stamp: str) -> datetime:
    return datetime.fromisoformat(stamp)


def test_a_failing_task_runs_again_until_it_succeeds(shared: QueueClient) -> None:
    task = shared.ran(content="[ $TASK_ATTEMPT = 3 ] || exit 7", retries=5, retryDelay=0)
    assert (task.status, task.attempt, task.failures) == (Status.SUCCESS, 3, 2)
    assert task.result
    assert task.result.exit_code == 0
    assert [entry.get("exitCode") for entry in reports(shared, task.task_id)] == [7, 7, 0]


def test_without_retries_it_runs_once(shared: QueueClient) -> None:
    task = shared.ran(content="exit 1")
    assert (task.status, task.attempt, task.failures) == (Status.FAILED, 1, 0)


def test_after_the_last_retry_it_fails_with_the_last_reason(shared: QueueClient) -> None:
    task = shared.ran(content="exit $((TASK_ATTEMPT + 10))", retries=2, retryDelay=0)
    assert (task.status, task.attempt, task.failures) == (Status.FAILED, 3, 2)
    assert task.result
    assert (task.result.reason, task.result.exit_code) == (Reason.EXIT_CODE, 13)


@pytest.mark.parametrize(
    "fields",
    [
        {"content": "sleep 60", "timeout": 0.1},
        {"content": "kill -TERM $$"},
        {"content": ["no-such-program"]},
    ],
    ids=["a time limit", "a signal", "a program that is not there"],
)
def test_other_failures_use_up_retries_too(shared: QueueClient, fields: dict[str, Any]) -> None:
    task = shared.ran(**fields, retries=1, retryDelay=0)
    assert (task.status, task.attempt, task.failures) == (Status.FAILED, 2, 1)


def test_an_unknown_type_is_never_retried(shared: QueueClient) -> None:
    task = shared.ran(content="x", type="FORTRAN", retries=5, retryDelay=0)
    assert (task.status, task.attempt, task.failures) == (Status.FAILED, 1, 0)


@pytest.mark.long
def test_the_delay_before_retries_doubles_and_is_respected(shared: QueueClient) -> None:
    ids = shared.push_many(["exit 1"] * 3, retries=3, retryDelay=DELAY)
    tasks = [shared.ended(task_id) for task_id in ids]
    assert {task.attempt for task in tasks} == {4}

    for task in tasks:
        for failures, pause in enumerate(_pauses(shared, task)):
            assert 1 <= pause / timedelta(seconds=DELAY * 2**failures) <= 1.25


def _pauses(queue_client: QueueClient, task: Task) -> list[timedelta]:
    """Return the delay before each retry, and check that no attempt started earlier."""
    starts = [at(entry["at"]) for entry in queue_client.store.history(task.task_id) if entry["verb"] == "start"]
    failed = [entry for entry in reports(queue_client, task.task_id) if entry["to"] == "PENDING"]
    retry_at = [at(entry["retryAt"]) for entry in failed]
    assert all(start >= due for start, due in zip(starts[1:], retry_at, strict=True))
    return [due - at(entry["at"]) for entry, due in zip(failed, retry_at, strict=True)]


def test_a_task_that_waits_for_a_retry_shows_until_when(shared: QueueClient) -> None:
    task_id = shared.push("echo oh no; exit 5", retries=1, retryDelay=3600, backoff="fixed")
    until(lambda: shared.redis.zscore(shared.keys.delayed, task_id))
    task = shared.task(task_id)
    assert (task.status, task.failures) == (Status.PENDING, 1)
    assert task.result
    assert (task.result.reason, task.result.exit_code, task.result.output) == (Reason.EXIT_CODE, 5, "oh no\n")
    due = at(reports(shared, task_id)[0]["retryAt"])
    assert shared.redis.zscore(shared.keys.delayed, task_id) == round(due.timestamp() * 1000)
    assert shared.cancel(task_id) is Answer.OK
    assert shared.task(task_id).status is Status.CANCELLED


@pytest.mark.long
def test_a_failed_task_can_be_retried_manually(shared: QueueClient) -> None:
    task = shared.ran(content="[ $TASK_ATTEMPT = 3 ]", retries=1, retryDelay=0)
    assert (task.status, task.attempt) == (Status.FAILED, 2)
    assert shared.store.retry([task.task_id], "person") == [Answer.OK]
    (task,) = shared.succeeded(task.task_id)
    assert (task.attempt, task.failures) == (3, 0)

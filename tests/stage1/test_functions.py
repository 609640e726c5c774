"""CALL tasks on an agent, from the submission to the stored result."""

import pytest

from common.domain.status import Status
from tests.support.queue_client import QueueClient


def test_a_function_whose_value_cannot_be_stored_runs_once(shared_agent: QueueClient) -> None:
    task = shared_agent.ran(type="CALL", content="builtins:object", retries=2, retryDelay=0)
    assert (task.status, task.attempt) == (Status.FAILED, 1)
    assert task.result
    assert "for another object, its id. The task is not retried" in task.result.error


@pytest.mark.long
def test_a_function_that_raises_is_retried(shared_agent: QueueClient) -> None:
    task = shared_agent.ran(type="CALL", content="operator:truediv", args=[1, 0], retries=2, retryDelay=0)
    assert (task.status, task.attempt) == (Status.FAILED, 3)

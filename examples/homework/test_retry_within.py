"""Assignment 3 of README.md. Make these tests pass, from the first to the last."""
# ruff: noqa: D103, S101

from typing import Any

import pytest

from common.contracts import Cancellation, Output
from common.domain.errors import InvalidTask
from common.domain.result import Reason, Result, failure, success
from common.domain.task import Submission, Task
from common.features.upgrades.agents import fields_used
from dts_tools.lab.until import until
from dts_tools.testing.stage import FakeStage, StageFactory

EVERY_100_SECONDS: dict[str, Any] = {"retries": 5, "retryDelay": 100, "backoff": "fixed"}


def test_a_task_can_have_the_field() -> None:
    assert getattr(request(retryWithin=2.5), "retry_within", None) == 2.5, "Call it `retry_within`; it holds seconds."
    assert getattr(request(), "retry_within", 0) is None, "Without the field, there is no deadline: use None."


@pytest.mark.parametrize("seconds", [0, -1, 86_401])
def test_a_senseless_value_is_refused(seconds: int) -> None:
    request(retryWithin=86_400)
    with pytest.raises(InvalidTask, match="retryWithin"):  # noqa: PT012
        Submission.of(content="true", retryWithin=seconds)
        pytest.fail(f"retryWithin={seconds} was accepted. See how `start_within` limits its values.")


def test_the_time_can_have_a_unit() -> None:
    request(retryWithin=120)
    try:
        written = Submission.of(content="true", retryWithin="2m")
    except InvalidTask as error:
        pytest.fail(f"{error}. `startWithin` takes '2m'. Search common/domain/parsing/ for that name.")
    assert written == request(retryWithin=120)


def test_a_retry_that_would_come_too_late_is_not_waited_for(dts_stage: StageFactory) -> None:
    stage = dts_stage(2)
    task = after_attempt(stage, submit(stage, "exit 7", retryWithin=50, **EVERY_100_SECONDS), 1)
    assert task["status"] == "FAILED", (
        "The retry is due after 100 s, and the deadline is after 50 s, so the task should fail at once. "
        "Which script stores a result, and where does it learn how long the task would wait?"
    )
    assert "retryWithin" in task["error"], "The task has retries left. Name `retryWithin` in its error."
    assert "exit code 7" in task["error"], "Keep the error of the attempt, and add your explanation to it."


@pytest.mark.parametrize("number", [1, 2, 3, 4], ids=lambda number: f"stage {number}")
def test_all_attempts_share_one_deadline(dts_stage: StageFactory, number: int) -> None:
    stage = dts_stage(number)
    task_id = submit(stage, "exit 7", retryWithin=280, **EVERY_100_SECONDS)
    for attempt in (1, 2):
        assert after_attempt(stage, task_id, attempt)["status"] == "PENDING", (
            f"Attempt {attempt + 1} is due after {attempt * 100} s, before the deadline of 280 s, so it should run. "
            "Do you compare seconds with milliseconds?"
        )
        stage.advance(101)
    assert after_attempt(stage, task_id, 3)["status"] == "FAILED", (
        "Attempt 4 would be due after 300 s, and the deadline is after 280 s. Count from the submission, "
        "not from the start of an attempt. `stage.task(task_id)` shows the times that a task has."
    )


def test_waiting_for_the_first_attempt_counts_too(dts_stage: StageFactory) -> None:
    stage = dts_stage(2)
    task_id = submit(stage, "exit 7", delay=300, retryWithin=250, **EVERY_100_SECONDS)
    stage.advance(301)
    assert after_attempt(stage, task_id, 1)["status"] == "FAILED", (
        "The first attempt began after the deadline, so there is no time for a retry. Count from the submission."
    )


def test_a_lost_attempt_is_repeated_even_after_the_deadline(dts_stage: StageFactory) -> None:
    stage = dts_stage(2)
    task_id = submit(stage, "test $TASK_ATTEMPT = 2 || sleep 600", retryWithin=0.001)
    stage.kill(stage.wait(task_id, "RUNNING")["agent"])
    stage.advance(30)
    assert after_attempt(stage, task_id, 2)["status"] == "SUCCESS", (
        "The agent died, which is not a failure of the task. Limit only what uses up one of its `retries`."
    )


def test_an_attempt_that_fails_because_of_its_agent_is_repeated_too(dts_stage: StageFactory) -> None:
    stage = dts_stage(2, settings={"DTS_EXECUTORS": {"DISK": "examples.homework.test_retry_within:FullDisk"}})
    task_id = submit(stage, "write", type="DISK", retryWithin=0.001)
    assert after_attempt(stage, task_id, 2)["status"] == "SUCCESS", (
        "The agent reported AGENT_ERROR, which uses up no retry. The deadline should not end the task for that."
    )


def test_only_agents_that_know_the_field_get_the_task() -> None:
    assert fields_used(request(retryWithin=50)) - fields_used(request()), (
        "In stage 2, an agent stores its results with its own copy of the scripts, so an old agent would ignore "
        "the deadline. Read about `read_by` in common/domain/task_fields.py."
    )


def test_the_deadline_adds_no_retries_and_other_tasks_keep_theirs(dts_stage: StageFactory) -> None:
    stage = dts_stage(2)
    without_retries = after_attempt(stage, submit(stage, "exit 7", retryWithin=3600), 1)
    assert without_retries["status"] == "FAILED", "`retries` is 0, so the task should fail, however much time is left."
    assert "retryWithin" not in without_retries["error"], "It failed because `retries` is 0, not for its deadline."
    without_deadline = after_attempt(stage, submit(stage, "exit 7", **EVERY_100_SECONDS), 1)
    assert without_deadline["status"] == "PENDING", "A task without the field should wait for its retry, as before."


class FullDisk:
    """An executor whose machine has no disk space during a task's first attempt."""

    def run(self, task: Task, cancelled: Cancellation, output: Output) -> Result:
        if task.attempt == 1:
            return failure(Reason.AGENT_ERROR, "no space left on the disk")
        return success()


def request(content: str = "true", **fields: Any) -> Submission:
    __tracebackhide__ = True
    try:
        return Submission.of(content=content, **fields)
    except InvalidTask as error:
        problem = f"{error}. Declare the field as in step 1 of common/domain/README.md."
    pytest.fail(problem)


def submit(stage: FakeStage, content: str, **fields: Any) -> str:
    __tracebackhide__ = True
    request(content, **fields)
    return stage.submit(content, **fields)


def after_attempt(stage: FakeStage, task_id: str, attempt: int) -> dict[str, str]:
    """Return the task when the result of this attempt is stored, or when the task has ended before it."""
    __tracebackhide__ = True

    def stored() -> dict[str, str]:
        task = stage.task(task_id)
        if int(task.get("reported", 0)) < attempt and task["status"] != "FAILED":
            # An error in a Lua script shows only in the log of the member that ran it.
            logs = "\n".join(stage.log(member) for member in stage.members() if member != "redis")
            errors = [line for line in logs.splitlines() if "script" in line.lower()]
            raise AssertionError(f"it is {task['status']}. Has a script failed? {errors[-1:]}")
        return task

    return until(stored, 10, what=f"the result of attempt {attempt}")

"""The contract of Executor."""

import os
import select
from collections.abc import Callable
from concurrent.futures import Future, wait
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from uuid import uuid4

import pytest

from common.domain.output import TaskOutput
from common.domain.result import Reason, Result
from common.domain.status import Status
from common.domain.task import Task, TaskSpec
from common.executors.context import ExecutorContext
from common.executors.lookup import create_executor
from common.process.threads import CallThread
from dts_tools.testing.contracts.base import SOON, Contract

Start = Callable[[str], tuple[Future[Result], Callable[[], object]]]
"""Starts a task with this content. Returns its future result, and a function that cancels it."""


class ExecutorContract(Contract):
    """For an executor. `succeeds`, `fails` and `endless` are the contents of tasks that behave so."""

    succeeds: str
    fails: str
    endless: str

    @pytest.fixture
    def start(self, tmp_path: Path, cleanup: ExitStack) -> Start:
        executor = create_executor(type(self).implementation, ExecutorContext(tmp_path))

        def start(content: str) -> tuple[Future[Result], Callable[[], object]]:
            task = Task(uuid4().hex, TaskSpec(type="CUSTOM", content=content), Status.RUNNING, attempt=1)
            reading, writing = os.pipe()
            cleanup.callback(os.close, reading)
            cleanup.callback(os.close, writing)
            result = CallThread().submit(lambda: executor.run(task, _Cancellation(reading), TaskOutput(10_000)))
            return result, lambda: os.write(writing, b"!")

        return start

    def test_a_good_task_succeeds(self, start: Start) -> None:
        result, _ = start(self.succeeds)
        assert _status(result) is Status.SUCCESS

    def test_a_bad_task_returns_a_failure_that_says_why(self, start: Start) -> None:
        result, _ = start(self.fails)
        assert _status(result) is Status.FAILED
        assert result.result().error

    def test_a_cancelled_task_ends_soon_and_without_success(self, start: Start) -> None:
        result, cancel = start(self.endless)
        assert not wait([result], 0.5).done, "the task `endless` must run until it is cancelled"
        cancel()
        assert _status(result) is not Status.SUCCESS

    def test_tasks_run_side_by_side_and_keep_their_own_results(self, start: Start) -> None:
        endless, cancel = start(self.endless)
        results = [start(content)[0] for content in [self.succeeds, self.fails] * 4]
        assert list(map(_status, results)) == [Status.SUCCESS, Status.FAILED] * 4
        assert not endless.done()
        cancel()
        assert _status(endless) is not Status.SUCCESS


@dataclass
class _Cancellation:
    pipe: int

    @property
    def reason(self) -> str:
        return Reason.CANCELLED if self.is_set() else ""

    def is_set(self) -> bool:
        poll = select.poll()
        poll.register(self.pipe, select.POLLIN)
        return bool(poll.poll(0))

    def fileno(self) -> int:
        return self.pipe


def _status(future: Future[Result]) -> Status:
    assert wait([future], SOON).done, f"`run` did not return within {SOON:g} s; does it check `cancelled`?"
    assert isinstance(future.result(), Result), "`run` must return success() or failure(reason, error)"
    return Status(future.result().status)

"""Errors when starting a process, and whether the task or the agent caused them."""

import gc
import os
import resource
from pathlib import Path

import pytest

from common.domain.output import TaskOutput
from common.domain.result import Reason, Result
from common.domain.status import Status
from common.executors.context import ExecutorContext
from common.executors.shell import ShellExecutor
from stage1_mvp.agent.running_tasks import CancelToken
from tests.common.executors.conftest import Start, task_of, with_each_group_kind

pytestmark = with_each_group_kind


def test_a_missing_command_is_a_spawn_error(start: Start) -> None:
    result = start(["no-such-command"]).result()
    assert (result.status, result.reason, result.exit_code) == (Status.FAILED, Reason.SPAWN_ERROR, None)
    assert result.error.startswith("command not found: 'no-such-command'; it is in no directory of PATH=")


def test_a_missing_path_is_a_spawn_error(start: Start) -> None:
    result = start(["/no/such/command"]).result()
    assert result.reason is Reason.SPAWN_ERROR
    assert result.error.startswith("command not found: '/no/such/command'")


def script(tmp_path: Path, text: str, mode: int) -> str:
    file = tmp_path / "tool"
    file.write_text(text)
    file.chmod(mode)
    return str(file)


@pytest.mark.parametrize(
    ("text", "mode", "error"),
    [
        ("#!/bin/sh\n", 0o600, "not executable"),
        ("echo hi\n", 0o700, "no program for this machine"),
        ("#!/no/such/interpreter\n", 0o700, "interpreter named in its first line is missing"),
    ],
)
def test_a_file_without_execute_permission_is_a_spawn_error(
    start: Start, tmp_path: Path, text: str, mode: int, error: str
) -> None:
    result = start([script(tmp_path, text, mode)]).result()
    assert result.reason is Reason.SPAWN_ERROR
    assert error in result.error


def test_a_directory_is_a_spawn_error(start: Start) -> None:
    assert "not executable" in start(["/tmp"]).result().error


def test_too_long_arguments_are_a_spawn_error(start: Start) -> None:
    result = start(["true"], args=["x" * 200_000]).result()
    assert result.reason is Reason.SPAWN_ERROR
    assert "put them into a file" in result.error


def test_a_lack_of_file_descriptors_is_the_agents_fault(context: ExecutorContext) -> None:
    executor, token = ShellExecutor(context), CancelToken()
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    # Otherwise sockets that earlier tests have left could be closed meanwhile, and free lower numbers.
    gc.collect()
    next_free = os.dup(0)
    os.close(next_free)
    results: list[Result] = []
    # The number of needed descriptors is unknown, because others may be open.
    for spare in range(1024):
        resource.setrlimit(resource.RLIMIT_NOFILE, (next_free + spare, hard))
        try:
            results.append(executor.run(task_of(["true"]), token, TaskOutput(1024)))
        finally:
            resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))
        if results[-1].status is Status.SUCCESS:
            break
    token.close()
    assert {result.reason for result in results} <= {Reason.AGENT_ERROR, None}
    assert (results[0].reason, results[-1].status) == (Reason.AGENT_ERROR, Status.SUCCESS)
    assert "the agent's machine" in results[0].error
    os.close(free := os.dup(0))
    assert free <= next_free

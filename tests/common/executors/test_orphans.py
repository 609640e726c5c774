"""Processes that a task leaves behind: in the background, in its group, and outside of it."""

import gc
import os
import signal
import threading
from pathlib import Path

import psutil
import pytest

from common.domain.output import TaskOutput
from common.domain.result import Reason
from common.domain.status import Status
from common.executors import process as process_module
from common.executors.containment.control_groups import ControlGroups
from common.executors.containment.process_trees import ProcessTrees
from common.executors.context import ExecutorContext
from common.executors.shell import ShellExecutor
from stage1_mvp.agent.running_tasks import CancelToken
from tests.common.executors.conftest import (
    Start,
    alive,
    directories_in,
    open_descriptors,
    pid_in,
    task_of,
    with_each_group_kind,
)

pytestmark = with_each_group_kind


@pytest.mark.timed
@pytest.mark.long
def test_background_processes_with_the_output_open_are_killed_after_a_short_time(start: Start, tmp_path: Path) -> None:
    attempt = start(
        f"(sleep 0.2; echo late; sleep 60; echo never) & echo $! > {tmp_path}/pid; echo first",
        settings={"linger": 1.0},
    )
    result = attempt.result()
    assert result.status is Status.FAILED
    assert attempt.log == "first\nlate\n"
    assert not alive(pid_in(tmp_path / "pid"))


def test_silent_background_processes_end_with_the_task(start: Start, tmp_path: Path) -> None:
    attempt = start(f"sleep 60 > /dev/null 2>&1 & echo $! > {tmp_path}/pid")
    result = attempt.result()
    assert (result.status, result.background_ended) == (Status.FAILED, 1)
    assert not alive(pid_in(tmp_path / "pid"))


def test_cancelling_a_task_kills_its_process_group(start: Start, tmp_path: Path) -> None:
    nested = "sh -c 'sh -c \"trap : TERM; echo \\$\\$ > {0}/pid; while :; do sleep 0.05; done\" & wait' & wait"
    attempt = start(nested.format(tmp_path))
    pid = pid_in(tmp_path / "pid")
    attempt.cancel()
    assert attempt.result().status is Status.CANCELLED
    assert not alive(pid)


@pytest.mark.parametrize("redirected", ["", "> /dev/null 2>&1"])
def test_a_process_that_left_the_group_is_found_after_a_kill(start: Start, tmp_path: Path, redirected: str) -> None:
    attempt = start(
        f"setsid sh -c 'trap \"\" TERM; echo $$ > {tmp_path}/pid; while :; do sleep 0.05; done' {redirected} & wait"
    )
    pid = pid_in(tmp_path / "pid")
    attempt.cancel()
    assert attempt.result().status is Status.CANCELLED
    assert not alive(pid)


def test_a_process_that_left_the_group_with_the_output_open_is_found(start: Start, tmp_path: Path) -> None:
    script = f"setsid sh -c 'echo $$ > {tmp_path}/pid; sleep 60' & until [ -s {tmp_path}/pid ]; do sleep 0.01; done"
    attempt = start(script, settings={"linger": 0.3})
    assert attempt.result().status is Status.FAILED
    assert not alive(pid_in(tmp_path / "pid"))


HIDES = "env -i PATH=/usr/bin:/bin setsid sh -c 'echo $$ > {0}/pid; sleep 60' & until [ -s {0}/pid ]; do :; done"


@pytest.mark.long
def test_a_process_without_the_marks_of_its_task_does_not_block_the_slot(
    start: Start, tmp_path: Path, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(process_module, "_FIRST_KILL_INTERVAL", 0.1)
    attempt = start(HIDES.format(tmp_path), settings={"linger": 0.1, "enclosures": ProcessTrees()})
    pid = pid_in(tmp_path / "pid")
    result = attempt.result()
    assert result.status is Status.SUCCESS
    os.kill(pid, signal.SIGKILL)
    assert "still holds the task's output open" in caplog.text
    assert result.proof
    assert not result.proof.certain


def test_processes_of_other_tasks_are_not_touched(start: Start) -> None:
    other = start("echo ready; sleep 60")
    other.printed("ready")
    attempt = start("trap '' TERM; sleep 60", timeout=0.1)
    assert attempt.result().reason is Reason.TIMEOUT
    assert other.log == "ready\n"
    other.cancel()
    assert other.result().status is Status.CANCELLED


@pytest.mark.long
def test_a_hundred_short_tasks_leave_no_processes(context: ExecutorContext) -> None:
    executor = ShellExecutor(context)
    task = task_of(["true"])

    def run(count: int) -> int:
        for _ in range(count):
            token = CancelToken()
            assert executor.run(task, token, TaskOutput(1024)).status is Status.SUCCESS
            token.close()
        return open_descriptors()

    # Otherwise sockets that earlier tests have left could be closed between the two counts.
    gc.collect()
    # Earlier tests may have left children that nobody has reaped.
    others = set(psutil.Process().children())
    # The first task opens its control group, which is reused.
    assert run(1) >= run(100)
    assert set(psutil.Process().children()) <= others
    assert directories_in(context.work_dir) == []


@pytest.mark.long
def test_many_tasks_at_once_do_not_affect_each_other(context: ExecutorContext) -> None:
    executor, before = ShellExecutor(context), open_descriptors()
    seen: list[str] = []

    def run_some() -> None:
        for number in range(10):
            task, token, output = task_of('echo "$TASK_ID"; ls -A'), CancelToken(), TaskOutput(1024)
            result = executor.run(task, token, output)
            token.close()
            if (result.status, output.finish()[1]) != (Status.SUCCESS, f"{task.task_id}\n"):
                seen.append(f"{number}: {result} {output.finish()[1]}")

    threads = [threading.Thread(target=run_some) for _ in range(8)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert seen == []
    # The files of a control group stay open for reuse.
    kept = 4 * 8 if isinstance(context.enclosures, ControlGroups) else 0
    assert open_descriptors() <= before + kept
    assert directories_in(context.work_dir) == []


def test_a_program_keeps_its_grace_time_when_its_shell_dies(start: Start) -> None:
    program = "trap 'sleep 0.3; echo cleaned; exit' TERM; echo ready; while :; do sleep 0.05; done"
    attempt = start(f'sh -c "{program}"; echo never', settings={"linger": 0.01, "grace": 60})
    attempt.printed("ready\n")
    attempt.cancel(Reason.CANCELLED)
    attempt.result()
    assert attempt.log.endswith("cleaned\n")

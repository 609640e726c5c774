"""Running a process: time limits, cancellation, and what is left afterwards."""

import signal
from pathlib import Path

import pytest

from common.domain.output import TaskOutput
from common.domain.result import Reason
from common.domain.status import Status
from common.executors.context import ExecutorContext
from common.executors.process import _ProcessMonitor
from common.executors.shell import ShellExecutor
from dts_tools.lab.until import until
from stage1_mvp.agent.running_tasks import CancelToken
from tests.common.executors.conftest import Start, alive, pid_in, task_of, with_each_group_kind

pytestmark = with_each_group_kind

IGNORES_TERM = "trap '' TERM; echo ready; sleep 60; echo woke"


@pytest.fixture
def begun(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> str:
    """A command before which no time limit ends a task. On a busy machine, a shell can start later than its limit."""
    file, time_is_up = tmp_path / "begun", _ProcessMonitor._on_timeout

    def after_the_command(run: _ProcessMonitor) -> None:
        until(file.exists)
        time_is_up(run)

    monkeypatch.setattr(_ProcessMonitor, "_on_timeout", after_the_command)
    return f": > {file}"


def test_a_signal_is_named(start: Start) -> None:
    result = start("kill -SEGV $$").result()
    assert (result.status, result.reason, result.exit_code) == (Status.FAILED, Reason.SIGNAL, 139)
    assert result.error == "ended by SIGSEGV"


def test_an_unexpected_sigkill_hints_at_the_memory_limit(start: Start) -> None:
    assert "out of memory" in start("kill -KILL $$").result().error


def test_an_unnamed_signal_is_shown_by_its_number(start: Start) -> None:
    assert start("kill -40 $$").result().error == "ended by signal 40"


def test_the_time_limit_ends_it_with_sigterm(start: Start, begun: str) -> None:
    attempt = start(f"echo begun; {begun}; sleep 60", timeout=0.5, settings={"grace": 30})
    result = attempt.result()
    assert (result.status, result.reason, result.exit_code) == (Status.FAILED, Reason.TIMEOUT, 128 + signal.SIGTERM)
    assert result.error == "stopped at its time limit of 0.5 s"
    assert attempt.log == "begun\n"


def test_a_process_that_ignores_sigterm_is_killed_after_the_grace_period(start: Start, begun: str) -> None:
    attempt = start(f"trap '' TERM; echo ready; {begun}; sleep 60; echo woke", timeout=0.1)
    result = attempt.result()
    assert (result.reason, result.exit_code) == (Reason.TIMEOUT, 128 + signal.SIGKILL)
    assert attempt.log == "ready\n"


def test_exit_code_0_after_sigterm_is_no_success(start: Start, begun: str) -> None:
    script = f"trap 'echo bye; exit 0' TERM; {begun}; while :; do sleep 0.01; done"
    result = start(script, timeout=0.1, settings={"grace": 30}).result()
    assert (result.status, result.reason, result.exit_code) == (Status.FAILED, Reason.TIMEOUT, 0)


def test_a_stopped_process_can_be_ended_with_sigterm(start: Start) -> None:
    attempt = start("echo ready; kill -STOP $$; sleep 60", settings={"grace": 30})
    attempt.printed("ready")
    attempt.cancel()
    assert attempt.result().exit_code == 128 + signal.SIGTERM


def test_the_longest_time_limit_is_supported(start: Start) -> None:
    assert start("true", timeout=30 * 86_400).result().status is Status.SUCCESS


def test_cancelling_ends_it(start: Start) -> None:
    attempt = start("echo ready; sleep 60")
    attempt.printed("ready")
    attempt.cancel()
    result = attempt.result()
    assert (result.status, result.reason) == (Status.CANCELLED, Reason.CANCELLED)


def test_a_task_cancelled_before_its_start_never_starts(context: ExecutorContext, tmp_path: Path) -> None:
    token = CancelToken()
    token.set(Reason.CANCELLED)
    task = task_of(f"touch {tmp_path}/ran")
    result = ShellExecutor(context).run(task, token, TaskOutput(1024))
    assert result.status is Status.CANCELLED
    assert not (tmp_path / "ran").exists()


def test_when_the_agent_stops_the_task_is_handed_back(start: Start) -> None:
    attempt = start("echo ready; sleep 60")
    attempt.printed("ready")
    attempt.cancel(Reason.AGENT_STOPPED)
    result = attempt.result()
    assert (result.status, result.reason) == (Status.FAILED, Reason.AGENT_STOPPED)
    assert result.handed_back


def test_without_a_lease_the_agent_kills_at_once(start: Start) -> None:
    attempt = start(IGNORES_TERM, settings={"grace": 60})
    attempt.printed("ready")
    attempt.cancel(Reason.FENCED)
    result = attempt.result(within=20)
    assert (result.reason, result.exit_code) == (Reason.FENCED, 128 + signal.SIGKILL)
    assert result.handed_back


def test_an_agent_that_loses_its_lease_during_a_grace_period_kills_at_once(start: Start, begun: str) -> None:
    script = f"trap 'echo termed' TERM; {begun}; while :; do sleep 0.01; done"
    attempt = start(script, timeout=0.1, settings={"grace": 60})
    attempt.printed("termed")
    attempt.cancel(Reason.FENCED)
    assert attempt.result(within=20).reason is Reason.TIMEOUT


def test_cancelling_during_the_grace_period_changes_nothing(start: Start, begun: str, tmp_path: Path) -> None:
    script = f"trap 'echo termed' TERM; {begun}; until [ -e {tmp_path}/go ]; do sleep 0.01; done"
    attempt = start(script, timeout=0.1, settings={"grace": 30})
    attempt.printed("termed")
    attempt.cancel()
    (tmp_path / "go").touch()
    assert attempt.result().reason is Reason.TIMEOUT


def test_an_end_before_the_cancellation_counts(start: Start, tmp_path: Path) -> None:
    attempt = start(f"sleep 60 & echo $! > {tmp_path}/pid; echo $$ > {tmp_path}/main", settings={"linger": 30})
    main, left = pid_in(tmp_path / "main"), pid_in(tmp_path / "pid")
    until(lambda: not alive(main), what="the end of the main process")
    attempt.cancel()
    assert attempt.result(within=20).status is Status.SUCCESS
    assert not alive(left)


def test_standard_input_is_empty(start: Start) -> None:
    attempt = start("cat; wc -c")
    assert attempt.result().status is Status.SUCCESS
    assert attempt.log.strip() == "0"


def test_it_works_without_pidfds(start: Start, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("common.executors.spawn.SYS_PIDFD_OPEN", -1)
    assert start("exit 3").result().exit_code == 3
    attempt = start(f"sleep 60 & echo $! > {tmp_path}/pid; echo first")
    assert attempt.result().killed_programs == ("sleep",)
    assert attempt.log == "first\n"
    assert not alive(pid_in(tmp_path / "pid"))
    assert start("sleep 60", timeout=0.1).result().reason is Reason.TIMEOUT


def test_a_lost_exit_code_is_no_success(start: Start) -> None:
    before = signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    try:
        result = start(["true"]).result()
    finally:
        signal.signal(signal.SIGCHLD, before)
    assert (result.status, result.reason) == (Status.FAILED, Reason.EXECUTOR_ERROR)


def test_an_error_while_writing_output_leaves_no_process(context: ExecutorContext, tmp_path: Path) -> None:
    class Broken:
        def write(self, data: bytes) -> None:
            raise RuntimeError("broken output")

    token = CancelToken()
    with pytest.raises(RuntimeError, match="broken output"):
        ShellExecutor(context).run(task_of(f"echo $$ > {tmp_path}/pid; echo x; sleep 60"), token, Broken())
    token.close()
    assert not alive(pid_in(tmp_path / "pid"))


def test_invalid_utf8_is_kept(start: Start) -> None:
    attempt = start(r"printf 'a\377\300b\0c'")
    assert attempt.result().status is Status.SUCCESS
    assert attempt.log.encode(errors="surrogateescape") == b"a\xff\xc0b\0c"
    assert attempt.output.total == 6


def test_output_without_newlines_is_published_live(start: Start) -> None:
    attempt = start("printf abc; sleep 60")
    attempt.printed("abc")


def test_a_process_that_floods_its_output_is_stopped_at_its_time_limit(start: Start) -> None:
    attempt = start("yes", timeout=0.3)
    assert attempt.result().reason is Reason.TIMEOUT

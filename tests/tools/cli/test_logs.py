"""`dts logs`: exact bytes in a pipe, escaped text on a terminal, and live output."""

import contextlib
import io
import json

import pytest

from dts_tools.cli.views.output import TaskOutput
from dts_tools.output.exit_codes import ExitCode
from tests.support.loud_attempt import LoudAttempt
from tests.tools.cli.conftest import Dts
from tests.tools.cli.fake_agent import FakeAgent


@pytest.fixture
def failed_once(dts: Dts, agent: FakeAgent) -> Dts:
    """Task t1 has failed in its first attempt, and its second one runs."""
    dts("submit", "flaky", "--task-id", "t1", "--retries", "1", "--retry-delay", "0")
    agent.takes()
    agent.prints("first\n")
    agent.fails()
    agent.takes()
    agent.prints("second")
    return dts


def test_a_pipe_gets_the_exact_bytes(dts: Dts, agent: FakeAgent) -> None:
    dts("submit", "x", "--task-id", "t1")
    agent.takes()
    agent.prints("\x1b[31m任务\r\n\tno line end")
    assert dts("logs", "t1").stdout_bytes == "\x1b[31m任务\r\n\tno line end".encode()


def test_a_log_longer_than_a_page_is_complete(dts: Dts, agent: FakeAgent) -> None:
    text = "任务 " * 50_000
    dts("submit", "x", "--task-id", "t1")
    agent.takes()
    agent.prints(text)
    assert dts("logs", "t1").stdout == text


def test_the_latest_attempt_is_shown_unless_another_is_selected(failed_once: Dts) -> None:
    assert failed_once("logs", "t1").stdout == "second"
    assert failed_once("logs", "t1", "--attempt", "1").stdout == "first\n"
    assert json.loads(failed_once("logs", "t1", "--attempt", "1", "--json").stdout) == {
        "taskId": "t1",
        "attempt": 1,
        "log": "first\n",
    }


def test_an_unknown_attempt_is_not_found(failed_once: Dts) -> None:
    result = failed_once("logs", "t1", "--attempt", "3")
    assert result.exit_code == ExitCode.NOT_FOUND
    assert "has no attempt 3" in result.stderr


def test_a_task_that_has_not_started_has_no_log_yet(dts: Dts) -> None:
    dts("submit", "x", "--task-id", "t1")
    result = dts("logs", "t1")
    assert (result.exit_code, result.stdout, result.stderr) == (
        ExitCode.OK,
        "",
        "The task has not started yet; it is PENDING.\n",
    )


def test_following_continues_until_the_task_ends(failed_once: Dts, agent: FakeAgent) -> None:
    failed_once.clock.acts.extend([lambda: agent.prints(" third"), lambda: None, lambda: agent.succeeds("!")])
    result = failed_once("logs", "-f", "t1")
    assert (result.exit_code, result.stdout) == (ExitCode.OK, "second third!")
    assert result.stderr.startswith("t1 SUCCESS")


def test_following_an_earlier_attempt_continues_with_the_later_ones(failed_once: Dts, agent: FakeAgent) -> None:
    failed_once.clock.acts.append(agent.fails)
    result = failed_once("logs", "-f", "t1", "--attempt", "1")
    assert (result.exit_code, result.stdout) == (ExitCode.FAILED, "first\nsecond")
    assert result.stderr.splitlines()[0] == "attempt 2"


def test_following_can_begin_before_the_task_starts(dts: Dts, agent: FakeAgent) -> None:
    dts("submit", "x", "--task-id", "t1")
    dts.clock.acts.extend([lambda: None, agent.takes, lambda: agent.prints("hi\n"), agent.succeeds])
    assert dts("logs", "-f", "t1").stdout == "hi\n"


def test_following_a_task_that_has_already_ended_returns_quickly(dts: Dts) -> None:
    dts("submit", "x", "--task-id", "t1")
    dts("cancel", "t1")
    result = dts("logs", "-f", "t1")
    assert (result.exit_code, result.stdout, dts.clock.now) == (ExitCode.FAILED, "", 0)


def test_follow_and_json_can_not_be_combined(dts: Dts) -> None:
    assert dts("logs", "-f", "--json", "t1").exit_code == ExitCode.USAGE


class Terminal(io.TextIOWrapper):
    def isatty(self) -> bool:
        return True


@pytest.mark.parametrize(
    ("raw", "shown"),
    [(False, "任务\r\n\\x07 red\x1b[31m!\x1b[0m\n"), (True, "\x1b[2J任务\r\n\x07 red\x1b[31m!")],
    ids=["default", "--raw"],
)
def test_control_sequences_are_removed_on_a_terminal_unless_raw(raw: bool, shown: str) -> None:
    screen = Terminal(io.BytesIO(), encoding="utf-8", newline="")
    with contextlib.redirect_stdout(screen):
        output = TaskOutput(raw=raw)
        output.write("\x1b[2J任务\r\n")
        output.write("\x07 red\x1b[31m!")
        output.end()
    assert screen.buffer.getvalue().decode() == shown  # type: ignore[attr-defined]


def test_truncated_output_is_reported_on_stderr_and_by_the_exit_code(dts: Dts, agent: FakeAgent) -> None:
    dts("submit", "x", "--task-id", "t1", "--output-limit", "1024")
    agent.takes()
    agent.prints("x" * 512 + "\n... 976 bytes cut by dts ...\n" + "x" * 512)
    agent.succeeds()
    for command in (["logs", "t1"], ["logs", "-f", "t1"], ["logs", "--json", "t1"]):
        result = dts(*command)
        assert result.exit_code == ExitCode.INCOMPLETE
        assert "976 bytes are missing" in result.stderr
        assert "--output-limit 2000" in result.stderr


def test_the_encoding_can_be_selected(dts: Dts, agent: FakeAgent) -> None:
    dts("submit", "x", "--task-id", "t1")
    agent.takes()
    agent.prints("任务\n".encode("gbk").decode(errors="surrogateescape"))
    agent.succeeds()
    assert dts("logs", "t1").stdout_bytes == "任务\n".encode("gbk")
    assert dts("logs", "t1", "--encoding", "gbk").stdout == "任务\n"
    assert json.loads(dts("logs", "t1", "--encoding", "gbk", "--json").stdout)["log"] == "任务\n"
    assert dts("logs", "t1", "--encoding", "hex").exit_code == ExitCode.USAGE


@pytest.fixture
def loud(dts: Dts, agent: FakeAgent) -> LoudAttempt:
    dts("submit", "x", "--task-id", "t1", "--output-limit", "1024")
    agent.takes()
    return LoudAttempt(dts.place.store, "t1")


def test_the_newest_lines_are_printed_while_it_runs_and_after_its_agent_is_lost(dts: Dts, loud: LoudAttempt) -> None:
    loud.counts(500)
    running = dts("logs", "t1")
    loud.is_lost()
    for result in (running, dts("logs", "t1")):
        assert (loud.gaps_in(result.stdout_bytes), result.exit_code) == (1, ExitCode.INCOMPLETE)
        assert "--output-limit 5000" in result.stderr


@pytest.mark.parametrize(("lines", "gaps", "code"), [(40, 0, ExitCode.OK), (400, 3, ExitCode.INCOMPLETE)])
def test_a_follower_crosses_the_cut(dts: Dts, loud: LoudAttempt, lines: int, gaps: int, code: ExitCode) -> None:
    dts.clock.acts.extend([*[lambda: loud.counts(lines)] * 3, loud.succeeds])
    result = dts("logs", "-f", "t1")
    assert (loud.gaps_in(result.stdout_bytes), result.exit_code) == (gaps, code)


@pytest.mark.parametrize("dts", ["store"], indirect=True)
def test_a_follower_outlasts_a_long_restart_of_the_server(dts: Dts, loud: LoudAttempt) -> None:
    loud.counts(60)
    dts.clock.acts.append(lambda: setattr(dts.server, "connected", False))
    dts.clock.acts.append(lambda: setattr(dts.clock, "now", 500))
    dts.clock.acts.append(lambda: setattr(dts.server, "connected", True))
    dts.clock.acts.extend([lambda: loud.counts(10), loud.succeeds])
    result = dts("logs", "-f", "t1")
    assert (result.stdout_bytes, result.exit_code) == (loud.printed, ExitCode.OK)
    assert result.stderr.count("Waiting up to an hour") == 1

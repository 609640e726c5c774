import pytest

from common.domain.result import Reason
from common.domain.status import Status
from tests.common.executors.conftest import Start, with_each_group_kind

pytestmark = with_each_group_kind


def test_text_is_run_by_the_shell(start: Start) -> None:
    attempt = start("echo one && echo two | tr a-z A-Z")
    result = attempt.result()
    assert (result.status, result.reason, result.exit_code, result.error) == (Status.SUCCESS, None, 0, "")
    assert attempt.log == "one\nTWO\n"


def test_arguments_become_positional_parameters(start: Start) -> None:
    attempt = start('printf "%s|" "$0" "$@"', args=["a b", "*", ""])
    assert attempt.result().status is Status.SUCCESS
    assert attempt.log == "bash|a b|*||"


def test_a_list_is_run_without_a_shell_and_arguments_are_appended(start: Start) -> None:
    attempt = start(["printf", "%s|", "$HOME; echo"], args=["*"])
    assert attempt.result().status is Status.SUCCESS
    assert attempt.log == "$HOME; echo|*|"


@pytest.mark.parametrize("code", [1, 3, 125, 255])
def test_an_exit_code_is_a_failure_with_a_reason(start: Start, code: int) -> None:
    result = start(f"exit {code}").result()
    assert (result.status, result.reason, result.exit_code) == (Status.FAILED, Reason.EXIT_CODE, code)
    assert result.error == f"exit code {code}"


def test_standard_error_is_logged_in_order_with_standard_output(start: Start) -> None:
    attempt = start("echo 1; echo 2 >&2; echo 3")
    attempt.result()
    assert attempt.log == "1\n2\n3\n"


def test_a_command_that_the_shell_does_not_find_has_an_exit_code_and_a_hint(start: Start) -> None:
    attempt = start("no-such-command-here")
    result = attempt.result()
    assert (result.reason, result.exit_code) == (Reason.EXIT_CODE, 127)
    assert "did not find a command" in result.error
    assert "no-such-command-here" in attempt.log


def test_a_command_that_is_not_executable_gets_a_hint(start: Start) -> None:
    result = start("echo : > tool; ./tool").result()
    assert (result.reason, result.exit_code) == (Reason.EXIT_CODE, 126)
    assert "the x permission" in result.error


def test_a_signal_that_ended_a_command_in_the_shell_is_named(start: Start) -> None:
    result = start("sh -c 'kill -SEGV $$'; exit $?").result()
    assert (result.reason, result.exit_code) == (Reason.EXIT_CODE, 139)
    assert "SIGSEGV" in result.error


def test_a_list_gets_no_hints_about_the_shell(start: Start) -> None:
    assert start(["sh", "-c", "exit 127"]).result().error == "exit code 127"

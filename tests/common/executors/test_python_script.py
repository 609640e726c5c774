import sys

import pytest

from common.domain.result import Reason
from common.domain.status import Status
from tests.common.executors.conftest import Start


def test_a_script_runs_with_its_arguments(start: Start) -> None:
    attempt = start("import sys\nprint(sys.argv[1:])", python=True, args=["a b", "--flag"])
    assert attempt.result().status is Status.SUCCESS
    assert attempt.log == "['a b', '--flag']\n"


def test_it_runs_with_the_agents_interpreter(start: Start) -> None:
    attempt = start("import sys\nprint(sys.executable)", python=True)
    attempt.result()
    assert attempt.log.strip() == sys.executable


def test_another_interpreter_can_be_selected(start: Start) -> None:
    result = start("pass", python=True, settings={"python": "/no/such/python"}).result()
    assert result.reason is Reason.SPAWN_ERROR
    assert "/no/such/python" in result.error


def test_the_exit_code_decides_the_result(start: Start) -> None:
    result = start("raise SystemExit(7)", python=True).result()
    assert (result.status, result.reason, result.exit_code) == (Status.FAILED, Reason.EXIT_CODE, 7)


def test_a_traceback_shows_the_lines_of_the_script(start: Start) -> None:
    attempt = start("def half(x):\n    return 1 / x  # the culprit\n\nhalf(0)\n", python=True)
    assert attempt.result().exit_code == 1
    assert "script.py" in attempt.log
    assert "return 1 / x  # the culprit" in attempt.log
    assert "ZeroDivisionError" in attempt.log


def test_output_is_not_buffered(start: Start) -> None:
    attempt = start("import time\nprint('begun')\ntime.sleep(60)", python=True)
    attempt.printed("begun")
    attempt.cancel()
    assert attempt.result().status is Status.CANCELLED


def test_output_is_utf8_whatever_the_agents_locale(start: Start) -> None:
    attempt = start("print('žluťoučký €')", python=True, env={"LC_ALL": "POSIX"})
    assert attempt.result().status is Status.SUCCESS
    assert attempt.log == "žluťoučký €\n"


def test_python_variables_of_the_agent_are_not_inherited(start: Start) -> None:
    environ = {"PATH": "/usr/bin:/bin", "PYTHONPATH": "/agent", "VIRTUAL_ENV": "/agent", "PYTHONHOME": "/agent"}
    attempt = start(
        "import os, sys\nprint([n for n in os.environ if 'PYTHON' in n or 'VENV' in n], '/agent' in sys.path)",
        python=True,
        settings={"environ": environ},
    )
    assert attempt.result().status is Status.SUCCESS
    assert attempt.log == "['PYTHONUNBUFFERED'] False\n"


def test_the_task_can_set_a_python_path(start: Start) -> None:
    attempt = start("import sys\nprint('/mine' in sys.path)", python=True, env={"PYTHONPATH": "/mine"})
    attempt.result()
    assert attempt.log == "True\n"


def test_a_list_as_content_is_refused(start: Start) -> None:
    result = start(["print(1)"], python=True).result()
    assert result.reason is Reason.SPAWN_ERROR
    assert "not a list" in result.error


@pytest.mark.parametrize("script", ["print(", "\tx", "# coding: latin-9\nprint('ok'"])
def test_invalid_python_code_fails_with_a_hint(start: Start, script: str) -> None:
    attempt = start(script, python=True)
    assert attempt.result().exit_code == 1
    assert "Error" in attempt.log

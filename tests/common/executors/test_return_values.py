"""The value that a function returns: it reaches the caller as it is, or the task fails and is not retried."""

from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from common.domain.attempt import FinishedAttempt, LogChunk, decode_finished, encode_finished
from common.domain.result import Reason, Result
from common.domain.status import Status
from common.executors.call import CallExecutor
from common.executors.context import ExecutorContext
from common.executors.directory import ShortPathLink
from tests.common.executors.conftest import Attempt, task_of

APP = """
import atexit, collections, datetime, decimal, enum, os, signal, threading

Level = enum.IntEnum("Level", "LOW HIGH")
circle = []
circle.append(circle)

def nested(levels):
    return [nested(levels - 1)] if levels else 0

def value_of(expression):
    return eval(expression)
"""

Returning = Callable[..., Result]


@pytest.fixture(scope="module")
def returning(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Returning]:
    """Calls a function that returns the value of an expression."""
    folder = tmp_path_factory.mktemp("returning")
    (folder / "app.py").write_text(APP)
    calls = CallExecutor(ExecutorContext(folder / "work", environ={"PYTHONPATH": str(folder)}, grace=0.3))
    yield lambda text, **spec: Attempt(calls, task_of("app:value_of", type="CALL", args=[text], **spec)).result()
    calls.close()
    ShortPathLink(folder / "work").remove()


@pytest.mark.parametrize(
    ("expression", "json"),
    [
        ("{'b': 2.0, 'a': [10**30, -0.0, '€\\0']}", '{"b":2.0,"a":[1000000000000000000000000000000,-0.0,"€\\u0000"]}'),
        ("1, True", "[1,true]"),
        ("collections.Counter('aab')", '{"a":2,"b":1}'),
        ("Level.HIGH", "2"),
        ("Level.HIGH, decimal.Decimal('1.0')", '[2,{"$dts":"decimal","value":"1.0"}]'),
        ("{'$dts': 1}", '{"$dts":1}'),
        ("{1: 'a', '1': 'b'}", '{"$dts":"dict","value":[[1,"a"],["1","b"]]}'),
        ("nested(100)", 100 * "[" + "0" + 100 * "]"),
    ],
    ids=lambda value: value[:20],
)
def test_a_value_that_json_can_hold_is_returned(returning: Returning, expression: str, json: str) -> None:
    assert returning(expression).returned_json == json


@pytest.mark.parametrize(
    ("expression", "error"),
    [
        ("{'at': [object()]}", "value['at'][0]: values are sent as JSON, which has no type object. Return plain"),
        ("[float('nan')]", "value[0]: JSON has no number nan"),
        ("(one for one in 'ab')", "Return a list instead; its code has not run"),
        ("'\\udcff'", "it has text that is not valid Unicode"),
        ("'x' * 70_000", "it is 70,002 bytes of JSON"),
        ("10**5000", "can't be stored"),
        ("__import__('sys').set_int_max_str_digits(0) or 10**5000", "can't be stored"),
        ("circle", "it contains itself"),
        ("nested(300)", "nested more than 100 levels deep"),
        ("os.closerange(3, 100) or 1", "the function closed the file descriptor for its value"),
        ("atexit.register(os.abort) and 1", "ended by SIGABRT, after the function had returned"),
    ],
    ids=lambda value: value[:20],
)
def test_a_failure_after_the_function_has_returned_is_final(returning: Returning, expression: str, error: str) -> None:
    result = returning(expression)
    assert (result.status, result.charged, result.handed_back) == (Status.FAILED, False, False)
    assert error in result.error
    assert "The task is not retried" in result.error


def test_a_thread_that_outlasts_the_time_limit_does_not_repeat_the_function(returning: Returning) -> None:
    timeout = 0.2
    # On a busy machine, it may be stopped before it has returned.
    while (result := returning("threading.Thread(target=signal.pause).start()", timeout=timeout)).charged:
        timeout *= 2
        assert timeout < 20
    assert result.reason is Reason.TIMEOUT
    assert "after the function had returned. Check the threads" in result.error


@pytest.mark.parametrize("expression", ["1 / 0", "os._exit(3)", "os.abort()"])
def test_a_function_that_has_not_returned_is_retried(returning: Returning, expression: str) -> None:
    assert returning(expression).charged


def test_a_function_without_a_value_may_close_all_files(returning: Returning, tmp_path: Path) -> None:
    file = tmp_path / "mine"
    file.write_text("mine")
    opens = f"os.closerange(3, 100) or [os.open({str(file)!r}, os.O_RDWR) for _ in range(20)] and None"
    assert returning(opens).status is Status.SUCCESS
    assert file.read_text() == "mine"


def test_a_failure_stays_final_on_the_bus_and_in_the_spool(returning: Returning) -> None:
    task: Any = task_of("app:value_of")
    end = FinishedAttempt(task, returning("object()"), LogChunk(task, 0, ""))
    assert not decode_finished(encode_finished(end)).result.charged

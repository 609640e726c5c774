"""A function sets the time of its next attempt."""

import pickle
import sys
import time
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from pathlib import Path
from typing import Any
from urllib.error import URLError

import pytest

from common.domain.attempt import Attempt, FinishedAttempt, LogChunk, decode_finished, encode_finished
from common.domain.result import Reason, Result
from common.domain.retry_time import RetryTime, decode_retry_time
from common.domain.status import Status
from dts_client import RetryAfter, TaskFailed, submittable
from dts_client.outcomes import raised
from stage5_ops.base.agent_api.conversion import end_from_wire, end_to_wire
from tests.client.test_failures import NEEDS_SANDBOX, WAYS
from tests.stage5.agents.joined.servers import Site
from tests.support.task_driver import millis

pytestmark = pytest.mark.long

DATE = "Sun, 06 Nov 1994 08:49:37 GMT"
AT = 784_111_777
BANK = "import dts_client\nasync def charge(): raise dts_client.RetryAfter(0.3)"
NO_RETRY_LEFT = r"raised dts_client.RetryAfter: retry in 0.3 s; the output [^:]* No retry is left, .* is 1\n"


@submittable(retries=1, retry_on=[OSError])
def charge() -> None:
    raise RetryAfter(0.3)


def time_of(error: BaseException, *retry_on: str) -> RetryTime | None:
    return decode_retry_time(raised("bank:charge", error, retry_on).get("retry_after"))


@pytest.mark.parametrize(
    ("wait", "expected"),
    [
        (0, RetryTime(0)),
        (timedelta(days=30), RetryTime(30 * 86_400)),
        (" 1.5 ", RetryTime(1.5)),
        (DATE, RetryTime(at=AT)),
        ("Sunday, 06-Nov-94 08:49:37 GMT", RetryTime(at=AT)),
        ("Sun Nov  6 08:49:37 1994", RetryTime(at=AT)),
        (None, RetryTime()),
        *((past, RetryTime(0)) for past in (-0.2, "-1", timedelta(seconds=-3))),
        *((wait, RetryTime(90)) for wait in (Decimal(90), b"90", "+9e1", "90s", "1m30s", "1.5 m", "90000ms")),
        (datetime.fromtimestamp(AT, UTC), RetryTime(at=AT)),
        ("1994-11-06T16:49:37+08:00", RetryTime(at=AT)),
    ],
)
def test_it_takes_each_exact_form_of_a_time(wait: Any, expected: RetryTime) -> None:
    assert time_of(RetryAfter(wait), "OSError") == expected
    assert time_of(pickle.loads(pickle.dumps(RetryAfter(wait)))) == expected


def test_a_number_near_the_present_unix_time_is_a_date() -> None:
    reset = int(time.time()) + 60
    assert time_of(RetryAfter(str(reset))) == RetryTime(at=reset)


def warning_of(error: BaseException) -> str:
    """Return the warning of an attempt that must be retried after the usual delay."""
    outcome = raised("bank:charge", error, ["OSError"])
    assert not outcome["final"]
    assert decode_retry_time(outcome["retry_after"]) == RetryTime()
    return str(outcome["error"].partition("warning: ")[2])


@pytest.mark.parametrize(
    "wait",
    [
        *("soon", "", "30, 60", b"\xff", True, [30], float("nan"), Decimal("sNaN"), "1994-11-06T08:49:37"),
        *(float("inf"), AT, timedelta.max, DATE.replace("19", "99")),
    ],
)
def test_any_other_value_gets_the_usual_delay_and_a_warning(wait: Any) -> None:
    assert repr(wait) in warning_of(RetryAfter(wait))


@pytest.mark.parametrize(("args", "named"), [((), {}), ((5, "busy"), {}), ((), {"countdown": 5})])
def test_wrong_arguments_get_the_usual_delay_and_a_warning(args: Any, named: Any) -> None:
    assert "like RetryAfter(30)" in warning_of(RetryAfter(*args, **named))


def test_an_invalid_time_inside_a_group_is_named() -> None:
    assert "'soon'" in warning_of(ExceptionGroup("", [RetryAfter("soon")]))


def test_the_advice_for_a_group_names_the_member_that_is_not_listed() -> None:
    group = ExceptionGroup("", [RetryAfter(6), ExceptionGroup("", [KeyError(), ValueError()])])
    assert raised("bank:charge", group, ["KeyError"])["error"].endswith("To retry this error too, add ValueError")


def test_no_part_of_a_long_value_is_shown() -> None:
    assert "secret" not in warning_of(RetryAfter("secret" * 20))
    assert "a long int" in warning_of(RetryAfter(10**400))


def test_it_is_found_in_groups_and_in_wrappers_of_libraries() -> None:
    inner = ExceptionGroup("", [RetryAfter(9), RetryAfter(DATE), KeyError()])
    group = ExceptionGroup("", [RetryAfter(5), RetryAfter(None), inner])
    assert time_of(group) == RetryTime(9, AT)
    assert raised("bank:charge", group, ["OSError"])["final"]
    assert time_of(URLError(RetryAfter(5)), "KeyError") == RetryTime(5)


def test_a_subclass_counts_but_not_another_class_of_that_name() -> None:
    assert time_of(type("Busy", (RetryAfter,), {})(5)) == RetryTime(5)
    assert time_of(type("RetryAfter", (Exception,), {})(5)) is None


def test_it_warns_in_a_task_that_ignores_it(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delattr(sys, "_dts_retry_after", raising=False)
    monkeypatch.setenv("TASK_ATTEMPT", "1")
    assert "retry in 30 s; warning: this time is ignored" in str(RetryAfter(30))


def test_the_time_reaches_the_server_from_each_kind_of_agent() -> None:
    attempt = Attempt("task", 1, "agent", "boot-0001")
    result = Result(Status.FAILED, Reason.EXIT_CODE, 1, "busy", retry_after=RetryTime(30, AT))
    end = FinishedAttempt(attempt, result, LogChunk(attempt, 0, ""))
    record = encode_finished(end)
    sent = end_to_wire(end)
    assert decode_finished(record).result == end_from_wire(sent, "agent").result == result


@pytest.mark.usefixtures("dts_tasks")
def test_it_uses_up_retries_in_the_test_mode() -> None:
    with pytest.raises(TaskFailed, match=NO_RETRY_LEFT):
        charge.submit().get()


@pytest.mark.parametrize("way", [pytest.param(way, marks=NEEDS_SANDBOX if way == "sandbox" else ()) for way in WAYS])
def test_a_function_is_retried_at_its_time_until_no_retry_is_left(site: Site, tmp_path: Path, way: str) -> None:
    (tmp_path / "bank.py").write_text(BANK)
    (tmp_path / "requirements.txt").touch()
    files = {"root": tmp_path, "include": ["bank.py", "requirements.txt"]}
    fields = {"type": "CALL", "files": files, "retries": 1, "retry_on": [OSError], **WAYS[way]}
    with site.client() as client:
        task = client.submit("bank:charge", retry_delay=0.1, max_retry_delay=0.1, **fields)
        with pytest.raises(TaskFailed, match=NO_RETRY_LEFT):
            client.result_of(task, 120)
        history = client.history(task.task_id)
    (failed,) = [entry for entry in history if entry.get("retryAt")]
    _, second = [entry for entry in history if entry["verb"] == "start"]
    assert millis(second["at"]) >= millis(failed["retryAt"]) == millis(failed["at"]) + 300

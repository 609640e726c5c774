"""What a function raised, which exceptions are retried, and the options of a function that is named as text."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from urllib.error import URLError

import pytest

from common.domain.attempt import Attempt, FinishedAttempt, LogChunk, decode_finished, encode_finished
from common.domain.result import Reason, Result
from common.domain.status import Status
from common.domain.task import TaskSpec
from dts_client import Client, TaskFailed
from dts_client.errors import InvalidTask
from dts_client.fields import task_document
from dts_client.outcomes import raised
from dts_client.status import Raised
from tests.stage5.agents.joined.servers import Site

pytestmark = pytest.mark.long

SHOP = """
import os
from dts_client import submittable

class Declined(Exception):
    pass

def charge():
    if os.environ["TASK_ATTEMPT"] == "1":
        raise ConnectionResetError("try again")
    if os.environ["TASK_ATTEMPT"] == "2":
        raise Declined("card " + os.environ["KEY"] * 999)
    return "paid"

def leave():
    if os.environ["TASK_ATTEMPT"] == "1":
        raise ConnectionError
    os._exit(3)

@submittable(retries=3, timeout=60, env={"A": "b"}, on_agent_lost="requeue")
def report():
    return 7
"""
NEEDS_SANDBOX = pytest.mark.needs("bwrap", "user namespaces")
WAYS: dict[str, dict[str, Any]] = {
    "fork": {},
    "worker": {"reuse": True},
    "sandbox": {"sandbox": True},
    "project": {"dependencies": "project"},
}


@pytest.mark.parametrize(
    ("error", "retry_on", "final"),
    [
        (ValueError(), [], False),
        (ConnectionResetError(), ["KeyError", "ConnectionError"], False),
        (URLError(""), ["IOError"], False),
        (json.JSONDecodeError("", "", 0), ["json.JSONDecodeError"], False),
        (OSError(), ["ConnectionError"], True),
        (ConnectionError(), ["redis.ConnectionError"], True),
    ],
)
def test_only_listed_classes_and_their_subclasses_are_retried(
    error: Exception, retry_on: list[str], final: bool
) -> None:
    assert raised("shop:charge", error, retry_on)["final"] is final


def test_classes_are_sent_by_their_names() -> None:
    task = task_document({"content": json.loads, "retries": 1, "retry_on": (URLError, OSError, "shop.Declined")})
    assert task["retryOn"] == ["urllib.error.URLError", "OSError", "shop.Declined"]


@pytest.mark.parametrize(
    ("retry_on", "advice"),
    [(OSError, "must be a list"), ([int], "takes classes"), (["URLError"], "its module"), ([OSError], "Add retries")],
)
def test_a_wrong_retry_on_names_the_function(retry_on: object, advice: str) -> None:
    with pytest.raises(InvalidTask, match=f"json:loads: retry_on: .*{advice}"):
        task_document({"content": json.loads, "retry_on": retry_on})


@pytest.mark.parametrize(("kind", "name", "why"), [("SHELL", "OSError", "only CALL"), ("CALL", "URLError", "module")])
def test_the_server_refuses_a_retry_on_that_never_matches(kind: str, name: str, why: str) -> None:
    with pytest.raises(ValueError, match=why):
        TaskSpec.model_validate({"content": "a:b", "type": kind, "retryOn": [name]})


def test_an_exception_survives_the_queue_and_the_outbox() -> None:
    attempt = Attempt("task", 1, "agent", "boot")
    result = Result(Status.FAILED, Reason.EXIT_CODE, 1, exception=Raised("KeyError", "'a'", "Traceback"))
    assert decode_finished(encode_finished(FinishedAttempt(attempt, result, LogChunk(attempt, 0, "")))).result == result


@pytest.fixture
def admin(site: Site) -> Iterator[Client]:
    with site.client() as client:
        yield client


@pytest.fixture
def shop(tmp_path: Path) -> dict[str, Any]:
    (tmp_path / "shop.py").write_text(SHOP)
    (tmp_path / "requirements.txt").touch()
    return {"type": "CALL", "retry_delay": 0, "files": {"root": tmp_path, "include": ["shop.py", "requirements.txt"]}}


@pytest.mark.parametrize("way", [pytest.param(way, marks=NEEDS_SANDBOX if way == "sandbox" else ()) for way in WAYS])
def test_another_exception_ends_the_retries_and_arrives_masked(admin: Client, shop: dict[str, Any], way: str) -> None:
    admin.put_secret("card", "XYZXYZ-XYZXYZ", any_task=True)
    task = admin.submit("shop:charge", retries=5, retry_on=[OSError], secrets={"KEY": "card"}, **shop, **WAYS[way])
    with pytest.raises(TaskFailed, match="not retried, because retryOn has only OSError") as caught:
        admin.result_of(task, 120)
    error = caught.value
    assert (error.type, error.message[:8], admin.task(error.task_id).attempt) == ("shop.Declined", "card ***", 2)
    assert error.traceback.splitlines()[1].endswith("in charge")
    assert "XYZ" not in error.message + error.traceback

    admin.retry(task.task_id)
    assert admin.result_of(task, 120) == "paid"


def test_the_exception_of_an_earlier_attempt_is_not_reported(admin: Client, shop: dict[str, Any]) -> None:
    with pytest.raises(TaskFailed, match="exit code 3") as caught:
        admin.result_of(admin.submit("shop:leave", retries=1, **shop), 120)
    assert caught.value.type == ""


@pytest.mark.parametrize("way", ["worker", "project"])
def test_a_task_that_lacks_the_decorators_options_gets_a_warning(admin: Client, shop: dict[str, Any], way: str) -> None:
    def warning(**fields: Any) -> str:
        result = admin.wait(admin.submit("shop:report", **shop, **WAYS[way], **fields), 120).result
        assert result
        assert result.returned == 7, result.error
        return result.error

    assert "of shop:report: retries, timeout, env. " in warning()
    assert warning(retries=1, timeout=90, env={"A": "c"}) == ""

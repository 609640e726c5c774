"""Each option in Python reaches the server, whichever way its function is submitted."""

import json
import subprocess
import sys
from collections.abc import Callable
from typing import Any

import pytest

from dts_client import Client, submittable
from dts_client.errors import InvalidTask
from dts_client.http import Http
from dts_client.options import Options, StepOptions, json_name

pytestmark = pytest.mark.long

VALUES: dict[str, Any] = dict.fromkeys(Options.__optional_keys__ | StepOptions.__optional_keys__, "written")
VALUES |= {"files": "sha256:0", "retry_on": ["OSError"]}
WAYS: dict[str, Callable[[Client, Any], object]] = {
    "submit": lambda _, function: function.submit("1"),
    "submit_all": lambda client, function: client.submit_all([function]),
    "step": lambda _, function: function.step("1").submit(),
    "map": lambda _, function: function.map(["1"]).submit(),
    "schedule": lambda client, function: client.apply_schedule("a", task=function.step("1")),
    "job": lambda client, function: client.put_job("a", params={"s": {}}, task=function),
    "workflow of a job": lambda client, function: client.put_job("a", workflow=function.step("1")),
}
DJANGO = """
import sys
from types import SimpleNamespace
from dts_client.django import Backend
from dts_client.errors import InvalidTask
for wrong in ({"RETRIES": 2}, {"OPTIONS": {"request_id": "x"}}):
    try:
        Backend("a", wrong)
    except InvalidTask as error:
        print(error, file=sys.stderr)
backend = Backend("a", {"OPTIONS": {"priority": 7}})
for priority in (-100, -1, 0, 1, 100):
    print(backend._fields_of(SimpleNamespace(queue_name="default", priority=priority, run_after=None))["priority"])
"""


class SentError(Exception):
    """Has the request as JSON."""


@pytest.fixture
def recording(monkeypatch: pytest.MonkeyPatch) -> Client:
    def ask(_: Http, *request: object, **__: object) -> None:
        raise SentError(json.dumps(request, default=json.loads))

    monkeypatch.setattr(Http, "ask", ask)
    return Client("http://127.0.0.1:1", "token")


@pytest.mark.parametrize("way", WAYS)
def test_an_option_of_a_function_is_sent_or_refused(recording: Client, way: str) -> None:
    for name in Options.__optional_keys__:
        with pytest.raises((SentError, InvalidTask)) as caught:
            WAYS[way](recording, submittable(json.loads).options(client=recording, **{name: VALUES[name]}))
        sent, refused = f'"{json_name(name)}": {json.dumps(VALUES[name])}', f"can't have the option {json_name(name)}"
        assert (sent if caught.type is SentError else refused) in str(caught.value)


def test_an_option_of_a_step_is_sent(recording: Client) -> None:
    # `undoes` takes steps, and is sent as their names.
    for name in StepOptions.__optional_keys__ - {"undoes"}:
        with pytest.raises(SentError) as caught:
            recording.submit_workflow(submittable(json.loads).map(["1"]).options(**{name: VALUES[name]}))
        assert f'"{json_name(name)}": {json.dumps(VALUES[name])}' in str(caught.value)


def test_an_agent_can_import_a_module_whose_options_are_refused_elsewhere() -> None:
    module = "import json, dts_client; print(dts_client.submittable(task_id='a')(json.dumps)(1))"
    on_agent = subprocess.run(
        [sys.executable, "-c", f"import sys; sys._dts_agent = 1; {module}"], capture_output=True, check=True
    )
    elsewhere = subprocess.run([sys.executable, "-c", module], capture_output=True, check=False)
    assert on_agent.stdout == b"1\n"
    assert b"all calls would share this task_id" in elsewhere.stderr


def test_the_spellings_that_the_refusals_name_are_accepted(recording: Client) -> None:
    function = submittable(env={"A": "1"})(env=None)(env={"B": "2"})(json.loads)
    _ = function.options(env=None).options(env={"C": "3"}, request_id="a")
    with pytest.raises(SentError):
        recording.submit_workflow(submittable(json.dumps).step(1).after(function.step("1")).options(when="failure"))


def test_django_counts_from_the_priority_in_its_options_and_refuses_misplaced_ones() -> None:
    ended = subprocess.run([sys.executable, "-c", DJANGO], capture_output=True, text=True, check=True)
    assert ended.stdout.split() == ["0", "6", "7", "8", "9"]
    assert "RETRIES has no effect" in ended.stderr
    assert "all calls would share this request_id" in ended.stderr

"""The server of `dts demo --web`: what the page gets, and who may use it."""

import http.client
import json
import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any
from urllib.parse import urlsplit

import pytest
from click.testing import CliRunner

from dts_tools.cli.root import root
from dts_tools.demo.engine.api_endpoint import ApiEndpoint
from dts_tools.demo.engine.in_process import InProcessWorld
from dts_tools.demo.engine.scenario import Scenario
from dts_tools.demo.projector.projector import open_projector
from dts_tools.demo.projector.recording import Recorder
from dts_tools.demo.projector.view import ProjectorView
from dts_tools.lab.stages import StageSpec
from tests.tools.demo.engine.recording import observer_of, player

pytestmark = pytest.mark.long

HELD = ["held", "held"]
JSON = {"Content-Type": "application/json"}


@dataclass
class Projector:
    """A client of the page's server."""

    view: ProjectorView
    address: str
    keys: list[str]

    def ask(self, path: str = "", body: object = None, **headers: str) -> int:
        """Return the status of a request."""
        return self._answer(path, body, headers).status

    def documents(self) -> Iterator[dict[str, Any]]:
        """Yield what the page gets, as it comes."""
        for line in self._answer("events", None, {}):
            if line.startswith(b"data: "):
                yield json.loads(line.removeprefix(b"data: "))

    def _answer(self, path: str, body: object, headers: dict[str, str]) -> http.client.HTTPResponse:
        url = urlsplit(self.address)
        line = http.client.HTTPConnection(url.netloc, timeout=30)
        sent = None if body is None else json.dumps(body)
        line.request("GET" if sent is None else "POST", url.path + path, sent, {**JSON, **headers})
        return line.getresponse()


@pytest.fixture
def projector(inside: InProcessWorld, spec: StageSpec, scenario: Scenario) -> Iterator[Projector]:
    keys: list[str] = []
    with open_projector(spec, scenario, "en", inside, observer_of(inside).look, keys.append) as (view, address):
        yield Projector(view, address, keys)


def test_the_page_gets_every_claim_and_the_way_of_each_task(
    projector: Projector, inside: InProcessWorld, scenario: Scenario
) -> None:
    first = scenario.beats[0]
    player(inside, projector.view).play([first])
    last = next(one for one in projector.documents() if [line.get("verdict") for line in one["lines"]][1:] == HELD)
    assert (last["step"], last["beat"]) == (1, first.id)
    assert [line["kind"] for line in last["lines"]] == ["do", "claim", "claim"]
    (task,) = last["tasks"]
    assert [status for status, *_ in task["trail"]] == ["PENDING", "SCHEDULED", "RUNNING", "SUCCESS"]


def test_a_button_is_a_key_and_a_click_breaks_a_process_at_any_time(projector: Projector) -> None:
    fault = {"kind": "kill", "member": "agent-1"}
    assert projector.ask("fault", fault) == 204
    assert projector.ask("fault", fault) == 422
    assert projector.ask("fault", fault | {"member": "agent-7"}) == 422
    with projector.view.waiting("next"):
        assert projector.ask("press", {"key": "next"}) == 204
        assert projector.keys == [" "]
        shown = next(one for one in projector.documents() if one["tasks"])
    assert _states(shown)["agent-1"] == "dead"
    assert "extra-1" in [task["id"] for task in shown["tasks"]]


def test_only_its_own_page_may_use_it(projector: Projector) -> None:
    own, port = urlsplit(projector.address).netloc, urlsplit(projector.address).port
    assert projector.ask() == 200
    assert projector.ask("press", {}, Origin=f"http://{own}") == 204
    assert projector.ask("press", {}, Origin=f"http://localhost:{port}") == 403
    assert projector.ask("press", {}, **{"Sec-Fetch-Site": "cross-site"}) == 403
    assert projector.ask(Host=f"127.1:{port}") == 403
    assert projector.ask("../") == 404
    assert projector.ask("en.toml") == 404
    assert projector.keys == [" "]


def test_a_recording_has_the_stops_of_a_lesson_but_no_folder_or_token(
    inside: InProcessWorld, spec: StageSpec, scenario: Scenario
) -> None:
    inside.api = ApiEndpoint(token="private-token")
    recorder = Recorder(spec, scenario, "en", inside, observer_of(inside).look)
    with recorder.watching():
        player(inside, recorder).play(scenario.beats[:1])
        recorder.doing(f"cat {inside.home}/log private-token </script>", hurts=True)
    [recording] = re.findall(r'id="recording">(.*?)</script>', recorder.html())
    changes = json.loads(recording)["changes"]
    assert [change["waits"] for change in changes if change.get("waits")] == ["next", "next", "guess", "over"]
    assert "cat .dts/log $DTS_API_TOKEN </script>" in str(changes)
    assert inside.home.name not in recording


@pytest.mark.parametrize(
    ("options", "advice"),
    [("a.html --web", "leave out --web"), ("a.mp4", "ends in .html"), ("no/such/a.html", "create that folder")],
)
def test_a_recording_that_cannot_work_is_refused_before_the_demo_starts(options: str, advice: str) -> None:
    done = CliRunner().invoke(root, ["demo", "1", "--record", *options.split()])
    assert done.exit_code == 2
    assert advice in done.output


def _states(document: dict[str, Any]) -> dict[str, str]:
    return {one["name"]: one["state"] for one in document["members"]}

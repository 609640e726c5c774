"""The page of a failed run says its exit code once, and whether the run was rolled back."""

import re
from typing import Any
from unittest.mock import patch

import pytest
from redis import Redis

from common.domain.errors import CorruptTask
from stage5_ops.access.tokens.operations import issue
from tests.stage5.automation.jobs.flows.stepped import Flows
from tests.stage5.console.conftest import Browser, ConsoleApp, ConsoleBackend
from tests.stage5.console.sample_schedules import failed

pytestmark = pytest.mark.long

MACHINES = ["web1", "web2", "web3"]
RELEASE: dict[str, dict[str, Any]] = {
    "build": {},
    "migrate": {"needs": "build"},
    "deploy": {"needs": "migrate", "onEach": MACHINES, "atOnce": 1, "stopAfter": 1},
    "revert": {"when": "failure", "undoes": "migrate", "needs": "deploy"},
    "back": {"when": "failure", "undoes": "deploy", "onEach": {"reached": "deploy"}},
}


@pytest.fixture
def flows(redis: Redis, monkeypatch: pytest.MonkeyPatch) -> Flows:
    monkeypatch.setattr("stage5_ops.console.caching_service.FRESH", {})
    flows = Flows(redis)
    for name in MACHINES:
        flows.backend.agent(name)
    return flows


@pytest.fixture
def backend(flows: Flows) -> ConsoleBackend:
    return flows.backend


def play(flows: Flows, steps: dict[str, dict[str, Any]], *failing: str) -> str:
    """Run a job with these steps to its end."""
    flows.put_flow("release", steps)
    run = flows.run("release")
    while ready := flows.ready():
        flows.finish(ready[0], ok=ready[0].removeprefix(f"{run}.") not in failing)
    return run


def badges(browser: Browser, run: str) -> list[str]:
    heading = browser.get(f"/workflows/{run}").text.partition("</h1>")[0]
    return re.findall(r'<span class="badge[^>]*>(.*?)<', heading)


def exit_codes(browser: Browser, path: str) -> list[str]:
    """Return the exit codes on a page, without its folded history."""
    page = re.sub(r'<h2 id="history">.*?</pre>', "", browser.get(path).text, flags=re.DOTALL)
    return re.findall(r"exit code (\d+)", page)


@pytest.mark.parametrize(
    ("failing", "is_rolled_back"),
    [
        (["deploy.1"], True),
        (["migrate"], True),
        (["build"], False),
        (["deploy.1", "back.0"], False),
        (["deploy.1", "revert"], False),
    ],
)
def test_a_run_is_rolled_back_if_each_needed_rollback_has_succeeded(
    flows: Flows, browser: Browser, failing: list[str], is_rolled_back: bool
) -> None:
    run = play(flows, RELEASE, *failing)
    assert badges(browser, run) == (["Failed", "rolled back"] if is_rolled_back else ["Failed"])


def test_a_rollback_that_misses_the_failure_leaves_the_run_not_rolled_back(flows: Flows, browser: Browser) -> None:
    run = play(flows, RELEASE | {"revert": {"when": "failure", "undoes": "migrate", "needs": "migrate"}}, "deploy.1")
    assert badges(browser, run) == ["Failed"]


def test_a_rollback_that_has_failed_is_named_in_the_heading(flows: Flows, browser: Browser) -> None:
    run = play(flows, RELEASE, "deploy.1", "revert")
    assert ">revert failed</a>" in browser.get(f"/workflows/{run}").text.partition("</h1>")[0]


def test_an_alarm_is_no_rollback(flows: Flows, browser: Browser) -> None:
    run = play(flows, {"load": {}, "alarm": {"when": "failure", "needs": "load"}}, "load")
    assert badges(browser, run) == ["Failed"]


def test_a_retry_ends_the_mark(flows: Flows, browser: Browser) -> None:
    run = play(flows, RELEASE, "deploy.1")
    browser.post(f"/workflows/{run}/retry", confirmed="yes")
    assert "rolled back" not in badges(browser, run)
    flows.finish_all()
    assert badges(browser, run) == ["Success", "Retried"]


def test_the_page_opens_if_the_rollbacks_cannot_be_read(flows: Flows, browser: Browser) -> None:
    run = play(flows, RELEASE, "deploy.1")
    with patch("stage5_ops.automation.jobs.console.rollbacks._results", side_effect=CorruptTask("damaged")):
        assert badges(browser, run) == ["Failed"]


def test_a_runner_opens_a_run_that_was_rolled_back(flows: Flows, guarded: ConsoleApp) -> None:
    run = play(flows, RELEASE, "deploy.1")
    runner = guarded.browser()
    runner.log_in(issue(flows.service, "ann", "runner", None, "cli", jobs=["release"])["token"])
    assert badges(runner, run)[0] == "Failed"


def test_a_step_says_its_exit_code_once(flows: Flows, browser: Browser) -> None:
    assert exit_codes(browser, f"/workflows/{play(flows, RELEASE, 'deploy.1')}") == ["1"]


@pytest.mark.parametrize(("codes", "shown"), [([3], ["3"]), ([3, 3, 3], ["3"]), ([4, 3], ["3", "4", "3"])])
def test_attempts_have_their_exit_codes_only_if_these_differ(
    flows: Flows, browser: Browser, codes: list[int], shown: list[str]
) -> None:
    flows.submit({"load": {"retries": len(codes) - 1, "retryDelay": 0}})
    for code in codes:
        flows.backend.ends(flows.backend.run("w.load"), failed(code, "no space"))
        flows.settle()
    assert exit_codes(browser, "/tasks/w.load") == shown


def test_a_single_task_says_its_exit_code_once_and_has_the_encoding_in_a_menu(flows: Flows, browser: Browser) -> None:
    flows.put_job({"jobId": "pay", "task": {"content": "x"}})
    run = flows.run("pay")
    flows.finish(run, ok=False)
    assert exit_codes(browser, f"/tasks/{run}") == ["1"]
    assert 'name="encoding"' in browser.get(f"/tasks/{run}").text.partition('id="log-menu"')[2].partition('id="log"')[0]

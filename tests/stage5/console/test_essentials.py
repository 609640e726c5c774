"""Pages put the cause of a failure first, use the names that people gave, and say each thing once."""

import re
from dataclasses import replace
from typing import Any

import pytest

from common.domain.result import Reason, Result, failure
from stage5_ops.console.catalogue import load_catalogue
from stage5_ops.console.links import with_links
from stage5_ops.history.archive.moving.mover import Mover
from stage5_ops.history.archive.opening import Archive
from stage5_ops.history.runs.operations import StoreRuns
from tests.stage5.automation.jobs.flows.stepped import Flows
from tests.stage5.console import test_grid
from tests.stage5.console.conftest import Browser
from tests.stage5.console.sample_schedules import add_sample_schedules, failed
from tests.stage5.history.archive.moving.world import STUB_LEAVES
from tests.stage5.projects import runner_service

pytestmark = pytest.mark.long
flows = test_grid.flows
backend = test_grid.backend
LONG_ERROR = "Error: " + "very " * 35 + "full disk"


@pytest.fixture(autouse=True)
def _no_cached_answers(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("stage5_ops.console.caching_service.FRESH", {})


def test_lists_have_the_whole_error_in_red_unless_it_is_only_the_last_output(flows: Flows, browser: Browser) -> None:
    flows.put_flow("etl", {"load": {}})

    def red_texts(result: Result) -> set[str]:
        flows.backend.ends(flows.backend.run(flows.run("etl") + ".load"), result)
        flows.settle()
        pages = [browser.get(path).text for path in ("/", "/runs", "/jobs/etl", "/agents/agent-1")]
        return {re.findall(r'text wrong-text">(.*?)<', page)[0] for page in pages}

    assert red_texts(failed(1, LONG_ERROR)) == {LONG_ERROR}
    timeout = replace(failure(Reason.TIMEOUT, "timed out"), output="50 rows copied")
    assert red_texts(timeout) == {load_catalogue("en")("reason.TIMEOUT")}


def test_a_failed_run_has_its_error_then_its_description_and_folds_the_rest(flows: Flows, browser: Browser) -> None:
    flows.put_job({"jobId": "pay", "description": "<b>See https://wiki.example/pay.", "task": {"content": "x"}})
    run = flows.run("pay")
    waiting = browser.get(f"/tasks/{run}").text
    assert "wiki.example" not in waiting
    assert re.findall(r'<summary><h2 id="(\w+)', waiting) == ["history"]
    flows.work(run, 1, ok=False)
    page = browser.get(f"/tasks/{run}").text
    description = '&lt;b&gt;See <a href="https://wiki.example/pay"'
    assert page.index("the disk is full") < page.index("exit code 1") < page.index(description)
    assert re.findall(r'<summary><h2 id="(\w+)', page) == ["attempts", "why", "asked", "history"]


@pytest.mark.parametrize(
    ("text", "addresses"),
    [
        ("见https://wiki/值班，或 http://b:81/?a=1&b=2。", ["https://wiki/值班", "http://b:81/?a=1&amp;b=2"]),
        ("[runbook](https://wiki/a_(b)), <https://c>", ["https://wiki/a_(b)", "https://c"]),
        ('https://a"onclick="x https://b\u202ec', ["https://a", "https://b"]),
        ("javascript:alert(1) report.sh https://", []),
    ],
)
def test_only_web_addresses_become_links(text: str, addresses: list[str]) -> None:
    assert re.findall(r'<a href="(.*?)" rel', with_links(text)) == addresses


def test_pages_call_a_step_by_its_name(flows: Flows, browser: Browser, local_archive: Archive) -> None:
    flows.put_flow("etl", {"load": {"name": "导入 v1.2 <全部门店的订单>"}, "mail": {"needs": "load"}})
    run = flows.run("etl")
    flows.work(f"{run}.load", 1, ok=False)
    name = "导入 v1.2 &lt;全部门店的订单&gt;"
    for path in ("/", "/runs", "/runs?steps=true", "/jobs/etl", f"/workflows/{run}/rerun"):
        assert name in browser.get(path).text, path
    Mover(flows.store, local_archive, "m1", STUB_LEAVES).settle()
    page = browser.get(f"/workflows/{run}").text
    assert f"{name} failed" in page
    assert re.findall(r"<text .*?>(.*?)<", page) == ["导入 v1.2 &lt;全部…", "mail"]


def test_a_runner_gets_no_name_from_a_foreign_job(flows: Flows) -> None:
    flows.put_job({"jobId": "foreign", "task": {"content": "x", "name": "hidden name"}})
    flows.put_flow("etl", {"load": {"job": "foreign"}})
    run = flows.run("etl")
    flows.work(f"{run}.load", 1, ok=False)
    runner = runner_service(flows.service, "sales", ["etl"])
    for answer in (runner.workflow_steps(run), StoreRuns.on(runner).runs_of_day(0)):
        assert "load" in str(answer)
        assert "hidden name" not in str(answer)


def test_each_kind_of_step_has_a_name_only_if_it_was_given_one(flows: Flows) -> None:
    flows.put_job({"jobId": "one", "params": {"item": {"type": "integer", "default": 0}}, "task": {"content": "x"}})
    flows.put_flow("many", {"a": {}})
    kinds: dict[str, dict[str, Any]] = {
        "items": {"forEach": [1, 2]},
        "shards": {"shards": 2},
        "single": {"job": "one"},
        "singles": {"job": "one", "forEach": [1, 2]},
        "child": {"job": "many"},
    }
    named = {f"named-{key}": step | {"name": key.upper()} for key, step in kinds.items() if "job" not in step}
    call = {"type": "CALL", "content": "shop.tasks:size", "name": "shop.tasks:size"}
    flows.put_flow("etl", kinds | named | {"size-2": call})
    run = flows.run("etl")
    flows.settle()
    workflow = runner_service(flows.service, "sales", ["etl"]).workflow_steps(run)
    assert workflow
    names = {step["name"]: step["displayName"] for step in workflow["steps"] if "displayName" in step}
    assert names == {key: step["name"] for key, step in named.items()}


def test_each_returned_value_is_shown_once(flows: Flows, browser: Browser) -> None:
    flows.put_flow("etl", {"a": {"returns": "text"}, "b": {"returns": "text"}})
    run = flows.run("etl")
    for step in "ab":
        flows.finish(f"{run}.{step}", f"value-of-{step}")
    assert re.findall("value-of-(.)", browser.get(f"/tasks/{run}.b").text) == ["a", "b"]


def test_a_column_appears_when_its_rows_differ(flows: Flows, browser: Browser) -> None:
    def headings() -> set[str]:
        pages = "".join(browser.get(path).text for path in ("/runs", "/jobs", "/jobs/pay"))
        return set(re.findall(r">(Agents?|Revision|Started by|Parameters)</th>", pages))

    for job_id in ("pay", "other"):
        flows.put_job({"jobId": job_id, "task": {"content": "x"}})
    for _ in range(2):
        flows.finish(flows.run("pay"))
    assert headings() == set()
    assert browser.get("/runs").text.count(">agent-1<") == 1
    flows.backend.agent("db1")
    flows.put_job({"jobId": "pay", "task": {"content": "x", "labels": {"dts.agent": "db1"}}})
    flows.finish(flows.run("pay"))
    assert headings() == {"Agent", "Agents", "Revision"}


def test_chinese_has_different_words_for_resume_and_recovered() -> None:
    words = load_catalogue("zh-CN")
    assert words("unpause.verb") not in words("home.recovered") + words("home.still-failing")


def test_the_exit_code_in_the_results_of_a_schedule_is_not_red(flows: Flows, browser: Browser) -> None:
    add_sample_schedules(flows.backend)
    page = browser.get("/schedules/backup-database").text
    assert "<small>exit code 1</small>" in page
    assert "wrong-text" not in page

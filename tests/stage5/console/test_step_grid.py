"""The page of a job shows its steps across its last runs, and that of a run shows the slow or the failed one."""

import re
from dataclasses import replace
from unittest.mock import patch

import pytest
from selenium.webdriver import Chrome
from selenium.webdriver.common.keys import Keys

from common.domain.errors import CorruptTask
from dts_tools.lab.until import until
from stage5_ops.automation.jobs.console.operations import StoreJobYear
from stage5_ops.history.archive.moving.mover import Mover
from stage5_ops.history.archive.opening import Archive
from stage5_ops.history.runs.step_results import StepResultReader
from tests.stage5.automation.jobs.flows.stepped import Flows
from tests.stage5.console import test_grid
from tests.stage5.console.conftest import Browser, MakeApi
from tests.stage5.console.page import PATIENCE, POLL_INTERVAL, Page
from tests.stage5.console.sample_schedules import failed
from tests.stage5.history.archive.moving.world import STUB_LEAVES
from tests.stage5.projects import runner_service

pytestmark = pytest.mark.long
flows = test_grid.flows
backend = test_grid.backend
BOX = "return document.querySelector(arguments[0]).getBoundingClientRect()"
ENDS_ON_FIRST_SCREEN = """
const log = document.getElementById("log").getBoundingClientRect();
const last = [...document.querySelectorAll(".log-row:not(.unseen)")].at(-1).getBoundingClientRect();
return scrollY === 0 && log.top + 200 < last.bottom && last.bottom <= log.bottom && log.bottom <= 850;
"""


def cells(browser: Browser) -> dict[str, str]:
    """Return the grid's links by their labels, without durations."""
    found = re.findall(r'href="([^"]*)#step" title="([^",]*)', browser.get("/jobs/etl").text)
    return {label: path for path, label in found}


def test_the_grid_follows_revisions_the_archive_and_retries(
    flows: Flows, browser: Browser, local_archive: Archive
) -> None:
    flows.put_job({"jobId": "etl", "task": {"content": "x"}})
    flows.finish(flows.run("etl"))
    assert "step-grid" not in browser.get("/jobs/etl").text
    flows.put_flow("etl", {"fetch": {}, "old": {"needs": "fetch"}})
    run = flows.run("etl")
    flows.work(f"{run}.fetch", 1, ok=False)
    Mover(flows.store, local_archive, "m1", STUB_LEAVES).settle()
    flows.put_flow("etl", {"fetch": {}, "new": {"needs": "fetch"}})
    flows.finish(flows.run("etl") + ".fetch")
    found = cells(browser)
    assert list(found) == ["fetch #2: Failed", "fetch #3: Success", "new #3: Pending", "old #2: Skipped"]
    assert "the disk is full" in browser.get(found["fetch #2: Failed"]).text
    browser.post(f"/workflows/{run}/retry", confirmed="yes")
    flows.finish_all()
    assert {label.partition(": ")[2] for label in cells(browser)} == {"Success"}


def test_it_has_twenty_runs_and_marks_the_slow_step(flows: Flows, browser: Browser) -> None:
    flows.put_flow("etl", {"fetch": {}})
    for seconds in [100] * 20 + [900]:
        flows.work(flows.run("etl") + ".fetch", seconds)
    assert list(cells(browser)) == [f"fetch #{number}: Success" for number in range(2, 22)]
    assert re.findall(r'title="([^:"]+):[^"]*slower than usual', browser.get("/jobs/etl").text) == ["fetch #21"]


def test_items_are_not_read_and_large_runs_only_once(flows: Flows, browser: Browser) -> None:
    flows.put_flow("etl", {"items": {"forEach": list(range(9))}, "shards": {"shards": 3}})
    for _ in range(3):
        flows.finish_all()
        flows.run("etl")
    flows.settle()
    with (
        patch("stage5_ops.history.runs.step_results.MOST_TASKS", 4),
        patch.object(flows.store, "members_of_each", wraps=flows.store.members_of_each) as reads,
    ):
        assert "Runs not shown: 1." in browser.get("/jobs/etl").text
        assert list(cells(browser))[:3] == ["items #1: Success", "items #2: Success", "items #3: Running"]
    assert [len(run.names) for call in reads.call_args_list for run in call.args[0]] == [4] * 4


def test_of_many_steps_the_failed_ones_are_shown(flows: Flows, browser: Browser) -> None:
    flows.put_flow("etl", {f"s{number}": {} for number in range(10, 70)})
    flows.finish(flows.run("etl") + ".s69", ok=False)
    assert list(cells(browser))[49:] == ["s69 #1: Failed"]
    assert "More steps: 10." in browser.get("/jobs/etl").text


def test_runners_get_only_their_jobs_and_the_page_opens_without_the_grid(flows: Flows, browser: Browser) -> None:
    flows.put_flow("etl", {"fetch": {}})
    flows.run("etl")
    assert StoreJobYear.on(runner_service(flows.service, "sales", ["etl"])).job_steps("etl")
    assert StoreJobYear.on(runner_service(flows.service, "sales", ["other"])).job_steps("etl") is None
    with patch.object(StepResultReader, "read", side_effect=CorruptTask("damaged")):
        assert (browser.get("/jobs/etl").status, cells(browser)) == (200, {})


def test_on_a_phone_the_error_comes_first_and_bars_are_wide(flows: Flows, make_api: MakeApi, chrome: Chrome) -> None:
    flows.put_job({"jobId": "one", "task": {"content": "x"}})
    flows.put_flow("etl", {"fetch": {}, "load": {"needs": "fetch"}})
    errors = {f"/tasks/{flows.run('one')}": "#error-line", f"/workflows/{flows.run('etl')}": "#failure"}
    for task_id in flows.ready():
        flows.work(task_id, 1, ok=False)
    page = Page(chrome, make_api())
    page.resize(390, 700)
    try:
        for path, error in errors.items():
            page.open(path)
            page.shows(error, "the disk is full")
            tops = [page.run(BOX, part)["top"] for part in (error, "#retry", "#whole", ".run-of")]
            assert tops == sorted(tops)
        assert page.run(BOX, "a.step svg")["width"] > 250
    finally:
        chrome.execute_cdp_cmd("Emulation.clearDeviceMetricsOverride", {})


def test_a_failed_run_has_its_last_lines_on_the_first_screen_and_a_menu(
    flows: Flows, make_api: MakeApi, chrome: Chrome
) -> None:
    about = {
        "description": "Pays the sellers.\nAsk the bank first.",
        "params": {"region": {"type": "text", "default": "eu"}},
    }
    etl = {"jobId": "etl", "workflow": {"tasks": {"a": {"content": "x"}, "b": {"content": "x", "needs": ["a"]}}}}
    flows.put_job({"jobId": "one", "task": {"content": "x"}, **about})
    flows.put_job(etl | about)
    task_id, workflow_id = flows.run("one"), flows.run("etl")
    output = "working\n" * 200 + "the last line\n"
    for failing in flows.ready():
        flows.backend.ends(flows.backend.run(failing), replace(failed(1, output), output_bytes=len(output)), output)
    flows.store.promote("leader")
    page = Page(chrome, make_api())
    page.resize(1280, 850)
    try:
        for path in (f"/tasks/{task_id}", f"/workflows/{workflow_id}"):
            page.open(path)
            page.shows("#log .lines", "the last line")
            until(lambda: page.run(ENDS_ON_FIRST_SCREEN), PATIENCE, POLL_INTERVAL, what=path)
        page.type("#more-actions", Keys.ENTER)
        page.press(Keys.TAB)
        flows.put_job(etl | about | {"description": "Mended."})
        page.shows("#description", "Mended.")
        page.shows("#actions", "Retry failed steps")
        page.type("#again", Keys.ENTER)
        page.shows("main", "The form has the parameters of")
    finally:
        chrome.execute_cdp_cmd("Emulation.clearDeviceMetricsOverride", {})

"""Runs are found by the value of a parameter: in the console, the API, the command and the client."""

import html
import re
from contextlib import closing
from datetime import date

import pytest
from click.testing import CliRunner
from selenium.webdriver import Chrome
from selenium.webdriver.common.keys import Keys

from dts_client.query import Query
from dts_tools.cli.root import root
from stage5_ops.automation.jobs.operations import StoreJobs
from tests.stage5.automation.jobs.console.sample_jobs import RELEASE, REPORT, put
from tests.stage5.console.conftest import ConsoleApp, ConsoleBackend, MakeApi
from tests.stage5.console.page import Page

pytestmark = pytest.mark.long

REPORTS = {
    "first-eu": {"day": "2027-03-01"},
    "first-us": {"day": "2027-03-01", "region": "us", "mail": False, "note": "a=b c"},
    "second": {"day": "2027-03-02", "rows": 7},
}


@pytest.fixture
def api(make_api: MakeApi, backend: ConsoleBackend) -> ConsoleApp:
    put(backend, "report", REPORT)
    put(backend, "release", RELEASE)
    jobs = StoreJobs.on(backend.service)
    for run_id, params in REPORTS.items():
        jobs.run_job("report", params, "ann", "", run_id)
    jobs.run_job("release", {"version": "1.4.2"}, "ann", "", "rollout")
    return make_api()


def listed(page: str) -> list[str]:
    table = page.rpartition('id="runs"')[2].partition("</table>")[0]
    return sorted(re.findall(r'<tr data-key="([^"]+)"', table))


@pytest.mark.parametrize(
    ("params", "found"),
    [
        ({"day": date(2027, 3, 1)}, ["first-eu", "first-us"]),
        ({"day": "2027-03-01", "region": "eu"}, ["first-eu"]),
        ({"rows": 7}, ["second"]),
        ({"mail": False, "note": "a=b c"}, ["first-us"]),
        ({"day": "2027-03"}, []),
        ({"other": ""}, []),
    ],
)
def test_the_client_finds_runs_with_all_values(api: ConsoleApp, params: dict[str, object], found: list[str]) -> None:
    with closing(api.client()) as client:
        assert sorted(run.run_id for run in client.job_runs("report", params=params)) == found
        assert sorted(task.task_id for task in client.tasks(query=Query(params=params))) == found


@pytest.mark.parametrize("command", [["list"], ["job", "history", "report"]])
def test_the_commands_find_runs(api: ConsoleApp, command: list[str]) -> None:
    printed = CliRunner().invoke(root, [*command, "-p", "day=2027-03-02"], env=api.environment()).stdout
    assert [line.split()[0] for line in printed.splitlines()] == ["second"]


@pytest.mark.parametrize("path", ["/api/v1/tasks", "/api/v1/jobs/report/runs", "/runs"])
@pytest.mark.parametrize("query", ["param=2027-03-01", "param==1", "param=day=1&param=day=2"])
def test_an_unclear_filter_is_refused(api: ConsoleApp, path: str, query: str) -> None:
    assert api.browser().get(f"{path}?{query}").status == 400


def test_a_page_of_a_job_reads_a_limited_number_of_runs(api: ConsoleApp, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("stage5_ops.history.runs.reader.SCAN_SIZE", 1)
    monkeypatch.setattr("stage5_ops.history.runs.reader.MAX_SCANNED", 2)
    browser = api.browser()
    page = browser.get("/jobs/report?param=region=eu").text
    assert listed(page) == ["second"]
    (older,) = re.findall(r'rel="next" href="([^"#]+)', page)
    assert listed(browser.get(html.unescape(older)).text) == ["first-eu"]
    assert "The search continues on the next page" in browser.get("/jobs/report?param=rows=1").text


@pytest.mark.usefixtures("api")
def test_pages_of_matches_leave_out_none(backend: ConsoleBackend) -> None:
    jobs, wanted = StoreJobs.on(backend.service), {"region": "eu"}
    first = jobs.job_runs("report", 1, "", wanted)
    second = jobs.job_runs("report", 1, first["cursor"], wanted)
    assert [run["taskId"] for page in (first, second) for run in page["runs"]] == ["second", "first-eu"]
    assert second["cursor"] == ""


def test_people_type_the_value_into_the_list_or_the_page_of_the_job(api: ConsoleApp, chrome: Chrome) -> None:
    page = Page(chrome, api)
    page.open("/runs")
    page.type("[name=param]", "version ＝ 1.4.2", Keys.ENTER)
    page.shows(".filter", "Clear filters")
    assert listed(chrome.page_source) == ["workflow:rollout"]

    page.open("/jobs/report")
    page.type(".find-runs input", "region=us", Keys.ENTER)
    page.shows("#runs", "Matching runs")
    assert listed(chrome.page_source) == ["first-us"]

    page.open("/jobs/report?param=us")
    page.shows(".job-runs .wrong", "write it like day=2027-03-01")

"""The ticked jobs become one file, which `dts apply` takes as it is."""

import re
from pathlib import Path

import pytest
from selenium.webdriver import Chrome

from common.features.schedules.schedule import Schedule
from dts_tools.lab.until import until
from stage5_ops.automation.pauses.operations import StorePauses
from tests.stage5.automation.jobs.console.sample_jobs import PLAIN, put
from tests.stage5.automation.jobs.console.test_search import NOTIFY
from tests.stage5.console.conftest import Browser, ConsoleBackend, MakeApi
from tests.stage5.console.page import PATIENCE, Page

pytestmark = pytest.mark.long

DUMP = {
    "title": "每日对账",
    "params": {"day": {"type": "date", "default": "yesterday"}, "code": {"default": "007"}},
    "task": {"content": "cat <<END\n---\n\tx \nEND\n", "env": {"A": "no"}, "timeout": 5400, "notify": NOTIFY},
    "schedule": {"every": "1h"},
    "approval": True,
    "oneAtATime": False,
}


@pytest.mark.parametrize("language", ["en", "zh-CN"])
def test_applying_a_download_changes_only_the_source(
    make_api: MakeApi, backend: ConsoleBackend, tmp_path: Path, language: str
) -> None:
    put(backend, "dump", DUMP, source="ops\njobId: x")
    put(backend, "2024", PLAIN | {"after": {"job": "dump"}})
    backend.service.put_schedule("line", Schedule.of({"cron": "@daily", "task": PLAIN["task"], "paused": True}), "ann")
    api = make_api()
    browser = api.browser()
    browser.get(f"/language?to={language}")
    ticks = re.findall(r'type="checkbox"[^>]* name="schedule" value="([^"]+)"', browser.get("/jobs").text)
    text = browser.post("/jobs/download", schedule=ticks).text
    assert "sesame" not in text
    assert "`dts apply jobs.yaml --take-over`" in text
    (tmp_path / "jobs.yaml").write_text(text)
    with api.client() as client:
        changes = client.apply(tmp_path, take_over=True)["changes"]
    changed = {change["id"]: [field["field"] for field in change["fields"]] for change in changes}
    assert changed == {"2024": ["source"], "dump": ["source"], "line": ["source"]}


def test_the_file_says_what_it_lacks(browser: Browser, backend: ConsoleBackend) -> None:
    put(backend, "first", PLAIN)
    put(backend, "dump", DUMP)
    put(backend, "second", PLAIN | {"after": {"job": "first"}})
    assert "lacks" not in browser.post("/jobs/download", schedule=["first", "second"]).text
    StorePauses.on(backend.service).pause_jobs(["first", "second"], "upgrade", "ann")
    backend.service.pause_schedule("dump", "ann")
    text = browser.post("/jobs/download", schedule=["dump", "second", "gone"]).text
    for note in ("damaged: gone\n", "the jobs first.", "`notify` of dump.", "the pauses of dump, second."):
        assert note in text
    assert "Nothing was downloaded" in browser.followed(browser.post("/jobs/download", schedule="gone")).text
    assert "Select at least one job." in browser.followed(browser.post("/jobs/download")).text


def test_after_a_download_an_ended_session_leads_to_the_login(
    chrome: Chrome, make_api: MakeApi, backend: ConsoleBackend, tmp_path: Path
) -> None:
    put(backend, "dump", PLAIN | {"schedule": {"every": "1h"}})
    page = Page(chrome, make_api())
    chrome.execute_cdp_cmd("Browser.setDownloadBehavior", {"behavior": "allow", "downloadPath": str(tmp_path)})
    page.open("/jobs")
    page.click("[type=checkbox][name=schedule]")
    page.click("#download")
    until((tmp_path / "jobs.yaml").exists, PATIENCE, what="the file")

    chrome.delete_all_cookies()
    # A tab that was hidden opens a new connection.
    page.run("document.dispatchEvent(new Event('visibilitychange'))")

    page.shows("h1", "Log in")

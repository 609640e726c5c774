"""The list of jobs pauses and resumes schedules, finds the paused ones, and sorts by the next run."""

import html
import re

import pytest

from common.domain.errors import Unanswered
from common.domain.responses import ChangeResult
from common.features.schedules.schedule import Schedule
from stage5_ops.access.tokens.operations import issue
from tests.stage5.automation.jobs.console.sample_jobs import PLAIN, put
from tests.stage5.automation.jobs.console.test_list import listed
from tests.stage5.console.conftest import Browser, ConsoleApp, ConsoleBackend


def starting(year: int) -> dict[str, str]:
    return {"cron": "@daily", "from": f"{year}-01-01T00:00:00Z"}


def switches(page: str) -> dict[str, str]:
    """Return what each switch does, by its schedule."""
    return {name: verb for verb, name in re.findall(r'formaction="/jobs/(\w+)" name="one" value="([^"]+)"', page)}


@pytest.fixture(autouse=True)
def jobs(backend: ConsoleBackend) -> None:
    put(backend, "audit", PLAIN | {"title": "每日对账 <b>", "schedule": starting(2091)})
    put(backend, "backup", PLAIN | {"schedule": starting(2093)}, source="ops")
    put(backend, "pause", PLAIN | {"title": "Cleanup", "after": {"job": "audit"}})
    backend.service.put_schedule("line", Schedule.of(starting(2092) | {"task": {"content": "true"}}), "ann")


def test_ticked_rows_are_paused_found_and_resumed(browser: Browser) -> None:
    page = browser.followed(browser.post("/jobs/pause", schedule=["backup", "gone", "line"])).text
    assert "2 schedules are paused." in page
    assert "Not changed: 1, starting with gone." in page
    assert switches(page) == {"audit": "pause", "backup": "resume", "line": "resume"}
    assert listed(browser.get("/jobs?paused=1").text) == ["backup", "/schedules/line"]
    resumed = browser.post("/jobs/resume", schedule=["backup", "line"], back="/jobs?paused=1")
    assert "No job is paused." in browser.followed(resumed).text


def test_a_switch_changes_only_its_row_and_warns_of_its_runs(browser: Browser, backend: ConsoleBackend) -> None:
    backend.service.run_schedule("audit", "ann")
    page = browser.followed(browser.post("/jobs/pause", one="audit", schedule=["line"])).text
    assert "The schedule of 每日对账 &lt;b&gt; is paused." in page
    assert "unfinished runs of audit continue" in page
    assert "<b>" not in page
    assert listed(browser.get("/jobs?paused=1").text) == ["audit"]


def test_a_job_may_be_called_pause(browser: Browser) -> None:
    assert browser.get("/jobs/pause").status == 200
    assert "Select at least one job." in browser.followed(browser.post("/jobs/pause")).text


def test_a_pause_counts_until_its_end(browser: Browser, backend: ConsoleBackend) -> None:
    backend.service.pause_schedule("audit", "ann", "2095-01-01T00:00:00Z")
    ended = {"paused": "2020-01-01T00:00:00Z"}
    put(backend, "backup", PLAIN | {"schedule": starting(2093) | ended}, source="ops")
    backend.service.put_schedule("line", Schedule.of(starting(2092) | ended | {"task": PLAIN["task"]}), "ann")
    assert switches(browser.get("/jobs").text) == {"audit": "resume", "backup": "pause", "line": "pause"}
    assert listed(browser.get("/jobs?paused=1").text) == ["audit"]


def test_a_damaged_schedule_does_not_stop_the_others(browser: Browser, backend: ConsoleBackend) -> None:
    backend.redis.hset(backend.keys.schedule("line"), "spec", "{")
    page = browser.followed(browser.post("/jobs/pause", schedule=["line", "backup"])).text
    assert "Not changed: 1, starting with line." in page
    assert switches(page)["backup"] == "resume"


def test_a_lost_answer_is_not_called_a_failure(
    browser: Browser, backend: ConsoleBackend, monkeypatch: pytest.MonkeyPatch
) -> None:
    pause = backend.service.pause_schedule

    def lose_answer(schedule_id: str, *more: str) -> ChangeResult:
        changed = pause(schedule_id, *more)
        if schedule_id == "line":
            raise Unanswered("no answer")
        return changed

    monkeypatch.setattr(backend.service, "pause_schedule", lose_answer)
    page = browser.followed(browser.post("/jobs/pause", schedule=["backup", "line", "audit"])).text
    assert "The schedule of backup is paused." in page
    assert "Not confirmed by the server: 2." in page


@pytest.mark.parametrize(
    ("path", "expected"),
    [
        ("/jobs", ["backup", "pause", "/schedules/line", "audit"]),
        ("/jobs?sort=next", ["audit", "/schedules/line", "backup", "pause"]),
        ("/jobs?search=对账", ["audit"]),
    ],
)
def test_the_order_holds_across_pages(
    browser: Browser, monkeypatch: pytest.MonkeyPatch, path: str, expected: list[str]
) -> None:
    monkeypatch.setattr("stage5_ops.automation.jobs.console.job_list.LISTED", 1)
    found = []
    following = [path]
    while following:
        page = browser.get(html.unescape(following[0])).text
        found += listed(page)
        following = re.findall(r'rel="next" href="([^"]+)"', page)
    assert found == expected


@pytest.mark.parametrize(("role", "patterns", "paused"), [("viewer", [], 3), ("runner", ["audit", "line"], 1)])
def test_viewers_and_runners_filter_but_have_no_switch(
    guarded: ConsoleApp, backend: ConsoleBackend, role: str, patterns: list[str], paused: int
) -> None:
    for schedule_id in ("audit", "backup", "line"):
        backend.service.pause_schedule(schedule_id, "ann")
    browser = guarded.browser()
    browser.log_in(issue(backend.service, "lena", role, None, "cli", jobs=patterns)["token"])
    page = browser.get("/jobs?paused=1").text
    assert len(listed(page)) == paused
    assert f"Paused <small>{paused}<" in page
    assert "每日对账" in page
    assert "pausing" not in page


def test_a_paused_job_names_the_schedules_that_still_start_it(browser: Browser, backend: ConsoleBackend) -> None:
    put(backend, "twice", {"task": {"content": "date"}, "schedule": {"cron": "@daily"}})
    backend.service.put_schedule("extra", Schedule.of({"cron": "@daily", "job": "twice"}), "tester")
    backend.service.put_schedule("off", Schedule.of({"cron": "@daily", "job": "twice", "paused": True}), "tester")
    browser.post("/jobs/pause", one="twice")
    assert 'still start it: <a href="/schedules/extra">extra</a></p>' in browser.get("/jobs/twice").text

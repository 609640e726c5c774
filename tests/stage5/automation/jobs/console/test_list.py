"""The console starts with the jobs and their last runs."""

import html
import re

import pytest

from stage5_ops.access.tokens.operations import issue
from stage5_ops.automation.jobs.operations import StoreJobs
from tests.stage5.automation.jobs.console.sample_jobs import PLAIN, REPORT, play, put
from tests.stage5.console.conftest import Browser, ConsoleApp, ConsoleBackend, Tokens

pytestmark = pytest.mark.long


def listed(page: str) -> list[str]:
    return re.findall(r'<tr data-key="([^"]+)"', page)


@pytest.mark.usefixtures("midday")
def test_each_job_has_its_last_runs_as_links_oldest_first(browser: Browser, backend: ConsoleBackend) -> None:
    put(backend, "report", REPORT | {"schedule": {"cron": "@daily", "params": {"day": "yesterday"}}})
    good, bad = play(backend, "report", "+-", day="today")
    page = browser.get("/jobs").text
    marks = re.findall(r'class="mark [^>]*href="/tasks/([^"]+)"[^>]*aria-label="(\w+),', page)
    assert marks == [(good, "Success"), (bad, "Failed")]
    assert "Sales of one day" in page
    assert re.search(r'data-label="Next run"><time[^>]*>in ', page)


def test_jobs_are_found_by_search_failure_and_page(
    browser: Browser, backend: ConsoleBackend, monkeypatch: pytest.MonkeyPatch
) -> None:
    put(backend, "report", REPORT)
    for job_id, results in (("mended", "-+"), ("broken", "+-")):
        put(backend, job_id, PLAIN)
        play(backend, job_id, results)
    assert listed(browser.get("/jobs?search=sales").text) == ["report"]
    assert listed(browser.get("/jobs?failing=1").text) == ["broken"]
    assert "No job matches." in browser.get("/jobs?search=nothing").text
    monkeypatch.setattr("stage5_ops.automation.jobs.console.job_list.LISTED", 2)
    first = browser.get("/jobs").text
    (following,) = re.findall(r'rel="next" href="([^"]+)"', first)
    assert (listed(first), listed(browser.get(following).text)) == (["broken", "mended"], ["report"])


def test_without_jobs_it_teaches_the_first(browser: Browser, backend: ConsoleBackend) -> None:
    backend.submit("t")
    main = browser.get("/jobs").text.partition("<main")[2]
    for way in ('href="/new-job"', "dts apply", 'href="/crontab"'):
        assert way in main


def test_a_viewer_sees_the_jobs_and_can_change_nothing(
    guarded: ConsoleApp, tokens: Tokens, backend: ConsoleBackend
) -> None:
    put(backend, "tidy", PLAIN)
    viewer = guarded.browser()
    start = viewer.followed(viewer.log_in(tokens.viewer, "/jobs")).text
    assert listed(start) == ["tidy"]
    for page in (start, viewer.get("/jobs/tidy").text, viewer.get("/jobs/tidy/definition").text):
        assert not re.search('/jobs/tidy/(run|edit|delete)"|/new-job', page)
    for path in ("/jobs/tidy/run", "/jobs/tidy/edit", "/jobs/tidy/delete", "/new-job"):
        assert viewer.post(path, revision="1").status == 403
    assert (StoreJobs.on(backend.service).job("tidy") or {})["runs"] == []


def test_a_runner_starts_its_job_and_follows_only_links_that_it_may_open(
    guarded: ConsoleApp, backend: ConsoleBackend
) -> None:
    put(backend, "report", REPORT | {"schedule": {"cron": "@daily", "params": {"day": "yesterday"}}}, source="ops")
    put(backend, "foreign", PLAIN)
    play(backend, "report", "-", day="today")
    runner = guarded.browser()
    token = issue(backend.service, "lena", "runner", None, "cli", jobs=["report*"])["token"]
    start = runner.followed(runner.log_in(token, "/jobs")).text
    form = runner.get("/jobs/report").text
    (key,) = set(re.findall(r'name="form_key" value="([^"]+)"', form))
    sent = {"revision": "1", "day-day": "today", "param-region": "eu", "param-rows": "1"}
    run = runner.followed(runner.post("/jobs/report/run", key, None, **sent)).text
    assert (listed(start), ">lena " in run, "./report" in form + run) == (["report"], True, False)
    links = set(re.findall(r'<a [^>]*href="(/[^"]*)"', runner.get("/").text + start + form + run))
    assert [link for link in links if runner.get(html.unescape(link)).status >= 400] == []


def test_names_are_sorted_by_pinyin_and_by_their_numbers(browser: Browser, backend: ConsoleBackend) -> None:
    titles = ["Zip files", "报表", "对账 2", "对账 10", "人事"]
    for number, title in enumerate(reversed(titles)):
        put(backend, f"job-{number}", {"title": title, "task": {"content": "date"}})
    assert sorted(titles, key=browser.get("/jobs").text.index) == titles

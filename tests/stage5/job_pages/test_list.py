"""The console starts with the jobs and their last runs."""

import re

import pytest

from stage5_ops.jobs.operations import StoreJobs
from tests.stage5.console.conftest import Browser, ConsoleApp, ConsoleBackend, Tokens
from tests.stage5.job_pages.sample_jobs import PLAIN, REPORT, play, put


def listed(page: str) -> list[str]:
    return re.findall(r'<tr data-key="([^"]+)"', page)


def test_each_job_has_its_last_runs_as_links_oldest_first(browser: Browser, backend: ConsoleBackend) -> None:
    put(backend, "report", REPORT | {"schedule": {"cron": "@daily", "params": {"day": "yesterday"}}})
    good, bad = play(backend, "report", "+-", day="today")
    page = browser.get("/").text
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
    monkeypatch.setattr("stage5_ops.job_pages.job_list.LISTED", 2)
    first = browser.get("/").text
    (following,) = re.findall(r'rel="next" href="([^"]+)"', first)
    assert (listed(first), listed(browser.get(following).text)) == (["broken", "mended"], ["report"])


def test_without_jobs_it_teaches_the_first_and_leads_to_the_tasks(browser: Browser, backend: ConsoleBackend) -> None:
    backend.submit("t")
    main = browser.get("/").text.partition("<main")[2]
    for way in ('href="/new-job"', "dts apply", 'href="/tasks"', 'href="/overview"'):
        assert way in main


def test_the_old_address_of_the_charts_still_works(browser: Browser) -> None:
    assert browser.get("/?hours=24").headers["Location"] == "/overview?hours=24"


def test_a_viewer_lands_on_the_jobs_and_can_change_nothing(
    guarded: ConsoleApp, tokens: Tokens, backend: ConsoleBackend
) -> None:
    put(backend, "tidy", PLAIN)
    viewer = guarded.browser()
    start = viewer.followed(viewer.log_in(tokens.viewer)).text
    assert listed(start) == ["tidy"]
    for page in (start, viewer.get("/jobs/tidy").text, viewer.get("/jobs/tidy/definition").text):
        assert not re.search('/jobs/tidy/(run|edit|delete)"|/new-job', page)
    for path in ("/jobs/tidy/run", "/jobs/tidy/edit", "/jobs/tidy/delete", "/new-job"):
        assert viewer.post(path, revision="1").status == 403
    assert (StoreJobs.on(backend.service).job("tidy") or {})["runs"] == []

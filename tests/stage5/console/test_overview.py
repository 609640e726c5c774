"""The overview says what failed last night."""

import re

import pytest

from common.domain.errors import DtsError
from common.domain.status import Status
from tests.stage5.console.conftest import Browser, ConsoleBackend
from tests.stage5.console.sample_schedules import add_sample_schedules, failed


def card(page: str, name: str) -> str:
    """Return the text of a section, or '' if it is missing."""
    found = re.search(rf'<section class="card" aria-labelledby="{name}">(.*?)</section>', page, re.DOTALL)
    return " ".join(re.sub("<[^>]*>", " ", found[1]).split()) if found else ""


def test_a_failed_backup_is_shown_beside_a_job_that_fails_all_the_time(
    browser: Browser, backend: ConsoleBackend
) -> None:
    add_sample_schedules(backend)
    for number in range(30):
        backend.ends(backend.run(backend.submit(f"poll-{number}", name="poll")), failed(7, "no route to host"))
    page = browser.get("/overview").text
    assert "poll 30 times exit code 7 no route to host" in card(page, "failures")
    assert "backup-database exit code 1 gzip: stdout: No space left on device" in card(page, "failures")
    assert "extract nightly-etl exit code 2" in card(page, "failures")
    assert 'id="count-FAILED">32<' in page


def test_a_schedule_is_shown_as_failing_after_its_failure_is_a_day_old(
    browser: Browser, backend: ConsoleBackend
) -> None:
    add_sample_schedules(backend)
    index = backend.keys.index(Status.FAILED)
    for task_id in backend.redis.zrange(index, 0, -1):
        backend.redis.zincrby(index, -25 * 3_600_000, str(task_id))
    page = browser.get("/overview").text
    assert "No task has failed in the last 24 hours" in card(page, "failures")
    assert "backup-database Failed exit code 1" in card(page, "failing")
    assert "backup-files" not in card(page, "failing")


def test_with_older_task_managers_pages_open_and_do_not_claim_that_all_is_well(
    browser: Browser, backend: ConsoleBackend, monkeypatch: pytest.MonkeyPatch
) -> None:
    def unknown(*_: object) -> None:
        raise DtsError("there is no such method")

    add_sample_schedules(backend)
    for method in ("recent_failures", "find_schedules"):
        monkeypatch.setattr(backend.service, method, unknown)
    failures = card(browser.get("/overview").text, "failures")
    assert "Failures in the last 24 hours" in failures
    assert "No task has failed" not in failures
    listed = browser.get("/schedules").text
    assert "need newer task-managers" in listed
    assert "backup-database" in listed

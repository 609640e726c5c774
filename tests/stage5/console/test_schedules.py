"""Schedules in the console: the form, its preview, and actions."""

import html
import re

import pytest

from common.features.schedules.schedule import Schedule
from tests.stage5.console.conftest import Browser, ConsoleApp, ConsoleBackend, Tokens
from tests.stage5.console.sample_schedules import add_sample_schedules

pytestmark = pytest.mark.long

TASK = {"content": "backup", "env": {"A": "b"}, "retries": 2}


@pytest.fixture
def nightly(backend: ConsoleBackend) -> ConsoleBackend:
    backend.service.put_schedule("nightly", Schedule.of({"cron": "30 2 * * *", "task": TASK}), "tester")
    return backend


def test_the_form_shows_a_preview_of_the_next_times(browser: Browser) -> None:
    response = browser.get("/schedules/preview?repeat=cron&cron=30+2+*+*+*&timezone=Europe/Berlin").text
    assert "At 02:30 every day" in response
    assert response.count("<time") == 5
    assert "five fields" in browser.get("/schedules/preview?repeat=cron&cron=30+2+*").text
    assert "are shown here" in browser.get("/schedules/preview").text


def test_a_schedule_can_be_created_and_shown(browser: Browser, backend: ConsoleBackend) -> None:
    saved = browser.post(
        "/schedules/new",
        scheduleId="nightly",
        repeat="cron",
        cron="30 2 * * *\n0 9 * * MON",
        content="backup",
        overlap="queue",
    )
    assert saved.headers["Location"] == "/schedules/nightly"
    found = backend.service.schedule("nightly")
    assert found
    assert found["cron"] == ["30 2 * * *", "0 9 * * MON"]
    assert found["overlap"] == "queue"
    assert "nightly" in browser.get("/jobs").text
    assert "queue one run" in browser.get("/schedules/nightly").text


@pytest.mark.usefixtures("nightly")
def test_errors_are_shown_above_the_form(browser: Browser) -> None:
    wrong = browser.post("/schedules/new", scheduleId="x", repeat="cron", cron="0 0 30 2 *", content="backup")
    assert wrong.status == 422
    assert "no month has such a day" in wrong.text
    assert "backup" in wrong.text
    taken = browser.post("/schedules/new", scheduleId="nightly", repeat="cron", cron="0 0 * * *", content="backup")
    assert (taken.status, "already" in taken.text) == (422, True)


def test_editing_keeps_fields_that_the_form_does_not_have_and_changes_of_others(
    browser: Browser, nightly: ConsoleBackend
) -> None:
    seen = nightly.service.schedule("nightly")
    assert seen
    changed = {
        "scheduleId": "nightly",
        "repeat": "cron",
        "cron": "0 3 * * *",
        "content": "backup --all",
        "revision": seen["revision"],
    }
    assert "30 2 * * *" in browser.get("/schedules/nightly/edit").text
    browser.post("/schedules/new", **changed)
    found = nightly.service.schedule("nightly")
    assert found
    assert (found["cron"], found["task"]["content"], found["task"]["env"]) == ("0 3 * * *", "backup --all", {"A": "b"})
    assert "changed the same field" in browser.post("/schedules/new", **changed | {"cron": "0 4 * * *"}).text
    assert (nightly.service.schedule("nightly") or {})["cron"] == "0 3 * * *"


@pytest.mark.usefixtures("nightly")
def test_a_schedule_can_be_paused_resumed_run_and_deleted(browser: Browser) -> None:
    browser.post("/schedules/nightly/pause")
    assert "Schedule paused" in browser.get("/schedules/nightly").text
    browser.post("/schedules/nightly/resume")
    assert "Schedule resumed" in browser.get("/schedules/nightly").text
    assert browser.post("/schedules/nightly/run").headers["Location"].startswith("/tasks/nightly.")
    browser.post("/schedules/nightly/delete")
    assert "nightly removed" in browser.get("/jobs").text
    assert browser.get("/schedules/nightly").status == 404


def rows(page: str) -> dict[str, str]:
    """Return the text of each row of the list by its schedule."""
    found = re.findall(r'<tr data-key="(?:/schedules/)?([^"]+)">(.*?)</tr>', page, re.DOTALL)
    return {key: " ".join(html.unescape(re.sub("<[^>]*>", " ", row)).split()) for key, row in found}


def test_the_list_shows_the_last_result_and_the_command(browser: Browser, backend: ConsoleBackend) -> None:
    add_sample_schedules(backend)
    listed = rows(browser.get("/jobs").text)
    assert "1 missing" in listed["backup-database"]
    assert "pg_dump shop | gzip > /backup/" in listed["backup-database"]
    assert "Success" in listed["backup-files"]
    assert "restic backup /srv/uploads --tag 'every night'" in listed["backup-files"]
    assert "Not run yet" in listed["clean-tmp"]
    assert "1 missing" in listed["nightly-etl"]
    assert "Workflow: extract, load" in listed["nightly-etl"]


def test_the_list_can_be_searched_and_the_next_page_keeps_the_search(
    browser: Browser, backend: ConsoleBackend, monkeypatch: pytest.MonkeyPatch
) -> None:
    add_sample_schedules(backend)
    assert list(rows(browser.get("/jobs?search=+CERTBOT").text)) == ["renew-certificates"]
    assert list(rows(browser.get("/jobs?failing=1").text)) == ["backup-database", "nightly-etl"]
    assert "No job matches" in browser.get("/jobs?search=%3Cb%3E").text
    monkeypatch.setattr("stage5_ops.automation.jobs.console.job_list.LISTED", 1)
    (following,) = re.findall(r'rel="next" href="([^"]+)"', browser.get("/jobs?search=backup").text)
    last = browser.get(html.unescape(following)).text
    assert (list(rows(last)), 'rel="next"' in last) == (["backup-files"], False)


@pytest.mark.usefixtures("nightly")
def test_only_operators_get_a_run_button_in_the_list(guarded: ConsoleApp, tokens: Tokens) -> None:
    for token, may in ((tokens.viewer, False), (tokens.operator, True)):
        browser = guarded.browser()
        browser.log_in(token)
        assert ('action="/schedules/nightly/run"' in browser.get("/jobs").text) is may


@pytest.mark.usefixtures("nightly")
def test_runs_by_hand_are_marked_and_no_count_contradicts_them(browser: Browser) -> None:
    browser.post("/schedules/nightly/run")
    response = browser.get("/schedules/nightly").text
    assert "<td>Manual</td>" in response
    assert "fired" not in response.lower()


@pytest.mark.usefixtures("nightly")
def test_pausing_and_deleting_name_the_run_that_goes_on(browser: Browser) -> None:
    run_id = browser.post("/schedules/nightly/run").headers["Location"].removeprefix("/tasks/")
    for verb in ("pause", "delete"):
        assert f"dts cancel {run_id}" in browser.followed(browser.post(f"/schedules/nightly/{verb}")).text

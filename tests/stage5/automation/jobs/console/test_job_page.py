"""One page has a job, its schedule, and the buttons for both."""

import html
import re
from typing import Any

import pytest

from common.features.schedules.schedule import Schedule
from stage5_ops.access.tokens.operations import issue
from stage5_ops.automation.jobs.store import JobStore
from tests.stage5.automation.jobs.console.sample_jobs import PLAIN, RELEASE, REPORT, put
from tests.stage5.console.conftest import Browser, ConsoleApp, ConsoleBackend, PageResponse, Tokens

pytestmark = pytest.mark.long

NIGHTLY = {"cron": "30 2 * * *", "timezone": "Asia/Shanghai"}
SCHEDULED = PLAIN | {"schedule": NIGHTLY}
FIRST = "/jobs/tidy/definition?revision=1"
WITH_HEADER = {"url": "https://chat.example.com/hook", "headers": {"X-Key": "hush"}}


def actions(page: str) -> list[str]:
    """Return the buttons beside the heading."""
    group = page.partition('role="group" aria-label="Actions">')[2].partition("</div>")[0]
    return re.findall(r">([^<]+)</(?:a|button)>", group)


def press(browser: Browser, page: str, button: str) -> PageResponse:
    """Send the form that has this button, with the line ends of a browser, and follow all redirects."""
    (form,) = (form for form in re.findall("<form.*?</form>", page, re.DOTALL) if f">{button}</button>" in form)
    inputs = re.findall(r'name="(\w+)" value="([^"]*)"', form)
    fields = {name: html.unescape(value).replace("\n", "\r\n") for name, value in inputs}
    return browser.followed_to_end(browser.post(re.findall('action="([^"]+)"', form)[0], **fields))


def stored(backend: ConsoleBackend) -> tuple[int, str]:
    job = JobStore(backend.store).get("tidy")
    assert job
    return job.revision, job.digest


def test_a_job_is_paused_resumed_and_run_on_its_page(browser: Browser, backend: ConsoleBackend) -> None:
    put(backend, "tidy", SCHEDULED | {"title": "每日<对账>"})
    form = press(browser, browser.get("/jobs/tidy").text, "Pause").text
    page = press(browser, form.replace('name="reason" value=""', 'name="reason" value="new disk"'), "Pause").text
    for text in ("new disk", "This job is paused. Run it anyway?", 'id="paused"', "每日&lt;对账&gt;"):
        assert text in page
    page = press(browser, page, "Resume").text
    assert 'id="paused"' not in page
    assert "#1" in press(browser, page, "Run").text
    assert "already sent" in press(browser, page, "Run").text


def test_run_says_that_the_job_has_changed(browser: Browser, backend: ConsoleBackend) -> None:
    put(backend, "tidy", PLAIN)
    page = browser.get("/jobs/tidy").text
    put(backend, "tidy", {"task": {"content": "rm -r old"}})
    refused = press(browser, page, "Run").text
    assert "The job has changed" in refused
    assert "rm -r old" in refused
    assert "#1" in press(browser, refused, "Run").text


@pytest.mark.parametrize(
    ("until", "button"), [("2150-01-01T00:00:00Z", "Resume the schedule"), ("2020-01-01T00:00:00Z", "Pause")]
)
def test_a_pause_is_shown_until_its_end(browser: Browser, backend: ConsoleBackend, until: str, button: str) -> None:
    put(backend, "tidy", PLAIN | {"schedule": NIGHTLY | {"paused": until}})
    page = browser.get("/jobs/tidy").text
    assert button in actions(page)
    assert ("The pause ends" in page) == (button != "Pause")


def test_the_old_address_leads_to_the_job_with_all_of_its_schedule(browser: Browser, backend: ConsoleBackend) -> None:
    put(backend, "report", REPORT | {"schedule": NIGHTLY | {"overlap": "queue", "params": {"day": "yesterday"}}})
    skipped = '{"outcome":"skipped","time":"2020-01-01T00:00:00Z","reason":"it was busy"}'
    backend.redis.rpush(backend.keys.schedule_history("report"), skipped)
    moved = browser.get("/schedules/report?project=default")
    assert moved.headers["Location"] == "/jobs/report?project=default"
    page = browser.followed(moved).text
    for text in ("Next times", "queue one run", "day=yesterday", "/report/backfill", "started no run", "it was busy"):
        assert text in page
    assert "Run started" in press(browser, page, "Run now by these rules").text
    assert "started no run" not in browser.get("/jobs/report").text


def test_a_schedule_without_a_job_has_the_same_buttons(browser: Browser, backend: ConsoleBackend) -> None:
    put(backend, "tidy", PLAIN)
    backend.service.put_schedule("tidy", Schedule.of(NIGHTLY | PLAIN), "ann")
    assert actions(browser.get("/schedules/tidy").text) == ["Run", "Pause", "Edit", "Copy", "Remove"]
    assert "/schedules/tidy" not in browser.get("/jobs/tidy").text


@pytest.mark.parametrize("path", ["/jobs/tidy", "/schedules/line"])
def test_edit_copy_and_backfill_open_their_forms(browser: Browser, backend: ConsoleBackend, path: str) -> None:
    sweep = {"task": {"content": "sweep"}}
    put(backend, "tidy", SCHEDULED | sweep)
    backend.service.put_schedule("line", Schedule.of(NIGHTLY | sweep), "ann")
    page = browser.get(path).text
    for label, text in (("Edit", "sweep"), ("Copy", "sweep"), ("Backfill", "Asia/Shanghai")):
        (link,) = re.findall(f'href="([^"]+)">{label}<', page)
        assert text in browser.get(link).text


def test_the_schedule_of_an_unreadable_job_can_be_paused(browser: Browser, backend: ConsoleBackend) -> None:
    put(backend, "tidy", SCHEDULED)
    backend.redis.hset("job:tidy", "spec", '{"newer": 1}')
    form = press(browser, browser.get("/schedules/tidy").text, "Pause").text
    assert 'action="/schedules/tidy/pause"' in form
    assert actions(browser.followed(browser.post("/schedules/tidy/pause")).text) == ["Run", "Resume"]


@pytest.mark.parametrize(
    ("role", "source", "expected"),
    [
        ("viewer", None, []),
        ("runner", None, ["Run"]),
        ("operator", None, ["Run", "Pause", "Edit", "Copy"]),
        ("admin", "ops", ["Run", "Pause", "Copy"]),
    ],
)
def test_people_see_only_the_buttons_that_they_may_use(
    guarded: ConsoleApp, backend: ConsoleBackend, role: str, source: str | None, expected: list[str]
) -> None:
    put(backend, "tidy", PLAIN)
    put(backend, "tidy", {"task": {"content": "sweep"}, "schedule": NIGHTLY}, source)
    browser = guarded.browser()
    browser.log_in(issue(backend.service, "ann", role, None, "cli", jobs=["tidy"] if role == "runner" else [])["token"])
    page = browser.get("/jobs/tidy").text
    assert actions(page) == expected
    assert ("sweep" in page) == ("30 2 * * *" in page) == (role != "runner")
    assert ('id="restore"' in browser.get(FIRST).text) == ("Edit" in expected)


@pytest.mark.parametrize(
    "definition",
    [
        REPORT,
        RELEASE,
        PLAIN | {"schedule": {"cron": "@daily"}},
        {"title": "对账", "task": {"content": ' echo "<&amp;>" \r\n\t\x1b\x85\u2028 # why\n\n', "timeout": 90}},
        {"task": {"content": "true", "notify": WITH_HEADER}},
    ],
)
def test_restore_saves_exactly_the_old_definition(
    browser: Browser, backend: ConsoleBackend, definition: dict[str, Any]
) -> None:
    put(backend, "tidy", definition)
    _, digest = stored(backend)
    put(backend, "tidy", definition | {"description": "worse"})
    page = browser.get(FIRST).text
    assert "- description: worse" in page
    assert "hush" not in page
    assert "saved as revision 3" in press(browser, page, "Restore").text
    assert stored(backend) == (3, digest)
    assert "already has this definition" in browser.get(FIRST).text


def test_restore_keeps_a_pause_and_overwrites_no_unseen_change(browser: Browser, backend: ConsoleBackend) -> None:
    put(backend, "tidy", SCHEDULED)
    put(backend, "tidy", SCHEDULED | {"description": "second"})
    page = browser.get(FIRST).text
    put(backend, "tidy", SCHEDULED | {"description": "third"})
    assert press(browser, page, "Restore").status == 412
    browser.post("/schedules/tidy/pause")
    assert 'id="paused"' in press(browser, browser.get(FIRST).text, "Restore").text
    assert stored(backend)[0] == 4


def test_a_revision_that_lacks_a_value_opens_in_the_editor(browser: Browser, backend: ConsoleBackend) -> None:
    put(backend, "tidy", {"task": {"content": "true", "notify": WITH_HEADER}})
    put(backend, "tidy", PLAIN)
    refused = press(browser, browser.get(FIRST).text, "Restore").text
    for text in ("write the value again", "<textarea", "chat.example.com"):
        assert text in refused


def test_only_admins_restore_a_protected_revision(guarded: ConsoleApp, tokens: Tokens, backend: ConsoleBackend) -> None:
    put(backend, "tidy", PLAIN | {"approval": True})
    put(backend, "tidy", PLAIN)
    operator = guarded.browser()
    operator.log_in(tokens.operator)
    assert "only admins can restore" in operator.get(FIRST).text
    admin = guarded.browser()
    admin.log_in(tokens.admin)
    assert "saved as revision 3" in press(admin, admin.get(FIRST).text, "Restore").text

"""Pages show the names that users know: no `vm/admin`, no `hello.20261231T171000Z`, and no "task-manager"."""

import html
import re
from collections.abc import Iterator

import pytest

from common.domain.result import Reason, failure
from common.features.schedules.schedule import Schedule
from common.rpc.client import NoProvider
from common.text.phrases import phrase
from stage5_ops.automation.calendars.model import Calendar
from stage5_ops.automation.calendars.store import CalendarStore
from stage5_ops.console.catalogue import LANGUAGES, load_catalogue
from stage5_ops.console.formats import format_code, format_run_ids
from stage5_ops.console.names import caller_name
from stage5_ops.console.translation import load_messages, translated, translated_error
from stage5_ops.system.pages.blueprint import PAGES
from tests.stage5.automation.jobs.console.sample_jobs import PLAIN, put, start
from tests.stage5.console.conftest import Browser, ConsoleApp, ConsoleBackend, Tokens
from tests.stage5.console.sample_schedules import STEPS, failed, run_for

pytestmark = pytest.mark.long

INTERNAL = re.compile(r".{0,40}(?:api-1/|\d{8}T\d{6}Z|(?i:task-manager)|任务管理器).{0,20}")
NOT_FOR_USERS = (
    "/system",
    "/runbooks",
    "/manual",
    "/troubleshooting",
    "/language",
    "/login",
    "/assets",
    "/api/",
)
"""The list of processes, the manual, and addresses that are not pages."""
ENGLISH = load_catalogue("en")


def visible(page: str) -> str:
    """Return the text, tooltips and labels of a page, without raw JSON and commands."""
    page = re.sub(r'<pre[^>]*"JSON">.*?</pre>|<code>dts .*?</code>', "", page, flags=re.DOTALL)
    labels = re.findall(r'(?:title|aria-label|data-confirm)="([^"]*)"', page)
    return html.unescape(" ".join([re.sub("<[^>]*>", "", page), *labels]))


def all_pages(browser: Browser) -> Iterator[tuple[str, str]]:
    """Yield the pages with a fixed address, and all that links lead to."""
    paths = ["/runs?steps=true", *(page.path for page in PAGES if page.method == "GET" and "<" not in page.path)]
    for path in paths:
        if not path.startswith(NOT_FOR_USERS):
            response = browser.get(path)
            assert response.status != 500, path
            links = re.findall(r'<a [^>]*href="(/[^"?#]*(?:\?(?:task|workflow|name)=[^"&]*)?)["#]', response.text)
            paths.extend(sorted(set(links).difference(paths)))
            yield path, response.text


def test_no_page_shows_an_internal_name(guarded: ConsoleApp, tokens: Tokens, backend: ConsoleBackend) -> None:
    browser = guarded.browser()
    browser.log_in(tokens.admin)
    daily = {"cron": "@daily", "overlap": "allow"}
    steps = {"workflow": {"tasks": STEPS}}
    put(backend, "hello", PLAIN | {"schedule": daily, "title": "Say hello"})
    put(backend, "etl", steps | {"schedule": daily})
    put(backend, "migrate", PLAIN | {"schedule": daily, "approval": {"role": "operator"}})
    backend.service.put_schedule("dump", Schedule.of(PLAIN | daily), "api-1/mia")
    backend.service.put_schedule("sync", Schedule.of(steps | daily), "api-1/mia")
    CalendarStore(backend.store).put("office", Calendar.of({}), "api-1/mia")
    for name, step in ("hello", ""), ("etl", ".extract"), ("dump", ""), ("sync", ".extract"):
        backend.ends(backend.run(run_for(backend, name, "2026-01-01") + step), failed(1, "no"))
        backend.run(run_for(backend, name, "2026-01-02") + step)
    run_for(backend, "migrate", "2026-01-01")
    rejected = start(backend, "migrate")
    asked_at = re.search(r'name="askedAt" value="([^"]*)"', browser.get(f"/approvals/{rejected}").text)
    assert asked_at
    browser.post(f"/approvals/{rejected}/reject", askedAt=asked_at[1])
    browser.post("/tasks/dump.20260102T000000Z/cancel")
    browser.post("/tokens", name="ci", role="viewer")
    backend.store.promote("leader")

    pages = {path: visible(text) for path, text in all_pages(browser)}
    wrong = [f"{path}: {found}" for path, text in pages.items() for found in INTERNAL.findall(text)]
    assert not wrong, "\n".join(wrong)
    assert "Rejected by the-admin" in pages[f"/tasks/{rejected}"]
    assert "schedule hello" in pages["/jobs/hello"]
    assert "Say hello #1" in pages["/runs"]
    assert "hello (2026-01-01 00:00:00 UTC)" in pages["/tasks/hello.20260101T000000Z"]
    assert "/workflows/sync.20260102T000000Z" in pages


@pytest.mark.parametrize("language", LANGUAGES)
def test_only_the_list_of_processes_has_texts_about_task_managers(language: str) -> None:
    texts = {**load_messages(language), **load_catalogue(language).texts}
    assert {name for name, text in texts.items() if INTERNAL.search(text)} == {"system.managers", "system.no-managers"}


@pytest.mark.parametrize(
    ("message", "shown"),
    [
        (str(NoProvider()).partition(".")[0], "no server is registered"),
        ("Read the log of the server or of the task-managers.", "Read the log of the server."),
        ("The job task-manager is late", "The job task-manager is late"),
        (phrase("approval.was-approved", "{} has approved it already", "vm/ann"), "ann has approved it already"),
    ],
)
def test_messages_name_servers_and_people(message: str, shown: str) -> None:
    assert translated(message, ENGLISH) == shown


def test_the_error_of_a_task_keeps_its_words(browser: Browser, backend: ConsoleBackend) -> None:
    error = "ValueError: the task-manager is on leave"
    put(backend, "hello", PLAIN)
    run = start(backend, "hello")
    backend.ends(backend.run(run), failure(Reason.SPAWN_ERROR, error))
    assert error in browser.get("/").text
    assert error in visible(browser.get(f"/tasks/{run}").text)
    assert error in translated(phrase("noted", "{}; {}", error, "see the output"), ENGLISH)


def test_a_failed_child_run_is_not_named_by_its_id() -> None:
    error = phrase("nested.failed", "failed in its child run: {}. See `{}`", "b", "dts get flaky-5bc7")
    assert translated_error(error, ENGLISH) == "failed in its child run: b"


def test_a_person_cannot_pass_for_a_token() -> None:
    callers = ["vm/admin", "vm/admin~3f9a1c0b2d4e5f60", "vm/hook:github", "cli"]
    assert [caller_name(by, ENGLISH) for by in callers] == [
        "admin",
        "admin~3f9a1c0b2d4e5f60",
        "webhook (github)",
        "cli",
    ]


@pytest.mark.parametrize(
    ("run_id", "shown"),
    [
        ("db.dump.20261231T171000Z.run-2", "db.dump (2026-12-31 17:10:00 UTC)"),
        ("etl.20261231T171000Z.run-tests.3", "etl / run-tests.3 (2026-12-31 17:10:00 UTC)"),
        ("mine.20269999T171000Z", "mine.20269999T171000Z"),
        ("<b>/srv/dump.20261231T171000Z.gz", "<b>/srv/dump.20261231T171000Z.gz"),
    ],
)
def test_a_scheduled_run_is_named_by_its_time(run_id: str, shown: str) -> None:
    assert format_run_ids(run_id).striptags() == shown


def test_a_command_in_a_message_keeps_the_id() -> None:
    shown = format_code("Late: a.20261231T171000Z. Try `dts get a.20261231T171000Z`").striptags()
    assert shown == "Late: a (2026-12-31 17:10:00 UTC). Try dts get a.20261231T171000Z"

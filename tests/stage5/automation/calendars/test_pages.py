"""Calendars in the console."""

import html
import re
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from common.features.upgrades.versions import FEATURES, STAGE_5_FEATURES
from dts_tools.lab.until import until
from stage5_ops.automation.calendars.model import Calendar
from stage5_ops.automation.calendars.operations import StoreCalendars
from stage5_ops.automation.calendars.store import CalendarStore
from tests.stage5.console.conftest import (
    Browser,
    ConsoleApp,
    ConsoleBackend,
    Tokens,
    backend,
    browser,
    guarded,
    make_api,
    tokens,
)

__all__ = ["backend", "browser", "guarded", "make_api", "tokens"]

DAYS = {"holidays": {"2150-01-01": "<b>New Year</b>"}, "workdays": ["2150-01-03"], "validUntil": "2150-06-30"}
FORM = {"repeat": "cron", "cron": "0 9 * * *", "calendar": "cn", "from": "2150-01-01T00:00Z"}


@pytest.fixture(autouse=True)
def _calendar(backend: ConsoleBackend) -> None:
    backend.store.announce("scheduler s1", [*STAGE_5_FEATURES, *FEATURES], 600)
    StoreCalendars.on(backend.service).put_calendar("cn", DAYS, "ann")


def stored(backend: ConsoleBackend, name: str = "cn") -> dict[str, Any]:
    return StoreCalendars.on(backend.service).calendar(name) or {}


@pytest.mark.long
def test_a_year_shows_each_kind_of_day_and_the_months_that_are_not_confirmed(browser: Browser) -> None:
    page = browser.get("/calendars/cn?year=2150").text
    assert re.findall(r'class="day is-(\w+)"', page)[:4] == ["holiday", "usual", "workday", "weekend"]
    assert (page.count("not confirmed"), "<b>" in page, "&lt;b&gt;New Year" in page) == (6, False, True)
    assert [browser.get(f"/calendars/{path}").status for path in ("cn?year=x", "de", "a b")] == [400, 404, 404]


def test_a_viewer_gets_no_form_for_a_new_calendar(guarded: ConsoleApp, tokens: Tokens) -> None:
    viewer = guarded.browser()
    page = viewer.followed(viewer.log_in(tokens.viewer, "/calendars")).text
    assert ("/calendars/cn" in page, 'action="/calendars"' in page) == (True, False)


def test_a_calendar_is_created_changed_and_deleted(browser: Browser, backend: ConsoleBackend) -> None:
    assert "already exists" in browser.post("/calendars", name="cn").text
    assert browser.post("/calendars", name="sa", weekend=["FRI", "SAT"]).headers["Location"] == "/calendars/sa"
    days = {"first": "2150-03-02", "last": "2150-03-04", "mark": "holiday", "name": "Eid", "validUntil": "2150-12-31"}
    assert browser.post("/calendars/sa", **days).headers["Location"] == "/calendars/sa?year=2150"
    found = stored(backend, "sa")
    assert (found["weekend"], found["holidays"]) == (["FRI", "SAT"], {"2150-03-02/2150-03-04": "Eid"})
    wrong = browser.post("/calendars/sa", **days | {"last": "2150-01-01"})
    assert (wrong.status, "ends before it begins" in wrong.text, 'value="Eid"' in wrong.text) == (422, True, True)
    assert "/calendars/sa" not in browser.followed(browser.post("/calendars/sa/delete")).text


def test_the_console_does_not_change_a_calendar_from_a_file(browser: Browser, backend: ConsoleBackend) -> None:
    CalendarStore(backend.store).put("cn", Calendar.of(DAYS), "ann", source="ops")
    assert "Change days" not in browser.get("/calendars/cn").text
    assert [browser.post(path).status for path in ("/calendars/cn", "/calendars/cn/delete")] == [403, 403]


@pytest.mark.long
def test_the_form_of_a_schedule_previews_stores_and_keeps_the_calendar(
    browser: Browser, backend: ConsoleBackend
) -> None:
    path = "/schedules/preview?repeat=cron&cron=0+9+*+*+*&calendar=cn&workday=1&from=2150-01-01T00:00Z"
    assert "holiday: <b>New Year</b>" in html.unescape(browser.get(path).text)
    assert "不是当月第 1 个工作日" in browser.get(path, **{"Accept-Language": "zh-CN"}).text
    saved = browser.followed(browser.post("/schedules/new", scheduleId="s", content="x", workday="-1", **FORM))
    assert ("Last working day of the month" in saved.text, stored(backend)["schedules"]) == (True, ["s"])
    form = browser.get("/schedules/s/edit").text
    assert ('<option value="cn" selected>' in form, 'name="workday" value="-1"' in form) == (True, True)
    assert "these schedules use it: s" in browser.post("/calendars/cn/delete").text


@pytest.mark.long
def test_the_form_of_a_schedule_previews_stores_and_keeps_the_rule_for_days_off(browser: Browser) -> None:
    path = "/schedules/preview?repeat=cron&cron=0+9+1+*+*&calendar=cn&onDayOff=next&from=2150-01-01T00:00Z"
    assert "周末；改到 2150-02-02 运行" in browser.get(path, **{"Accept-Language": "zh-CN"}).text
    saved = browser.followed(browser.post("/schedules/new", scheduleId="s", content="x", onDayOff="next", **FORM))
    assert "run on the next working day" in saved.text
    assert '<option value="next" selected>' in browser.get("/schedules/s/edit").text


@pytest.mark.long
def test_a_change_that_repeats_a_run_is_saved_with_a_note(browser: Browser) -> None:
    past = datetime.now(UTC).date() - timedelta(days=5)
    browser.post(
        "/schedules/new",
        scheduleId="s",
        content="x",
        onDayOff="next",
        calendar="cn",
        repeat="cron",
        cron=f"0 9 {past.day} * *",
    )
    saved = browser.post("/calendars/cn", first=str(past), last=str(past + timedelta(days=9)), mark="holiday")
    assert "repeats a run" in browser.followed(saved).text


@pytest.mark.long
def test_an_expired_calendar_has_a_banner_with_its_runbook(browser: Browser, backend: ConsoleBackend) -> None:
    StoreCalendars.on(backend.service).put_calendar("cn", {"validUntil": "2020-01-01"}, "ann")
    browser.post("/schedules/new", scheduleId="s", content="x", **FORM)
    backend.service.find_problems(backend.store)
    until(lambda: "The calendar cn expired after 2020-01-01" in browser.get("/calendars").text)
    assert "/troubleshooting/calendar-expires" in browser.get("/calendars").text
    assert browser.get("/runbooks/calendarexpires").status == 200


@pytest.mark.long
@pytest.mark.parametrize(
    ("workday", "language", "words"),
    [
        ("-1", "en", "Last working day of the month"),
        ("3", "en", "Working day 3 of the month"),
        ("-2", "zh-CN", "每月倒数第 2 个工作日"),
    ],
)
def test_the_list_of_jobs_has_the_working_day_in_words(
    browser: Browser, workday: str, language: str, words: str
) -> None:
    browser.post("/schedules/new", scheduleId="s", content="x", workday=workday, **FORM)
    page = browser.get("/jobs", **{"Accept-Language": language}).text
    assert (words in page, "cn #" in page) == (True, False)


@pytest.mark.parametrize(
    ("typed", "field"), [({"first": "2150-09-05", "last": "2150-09-01"}, "last"), ({"validUntil": "x"}, "validUntil")]
)
def test_the_reason_of_a_refusal_names_its_field(browser: Browser, typed: dict[str, str], field: str) -> None:
    browser.post("/calendars", name="office")

    page = browser.post("/calendars/office", mark="holiday", **typed).text

    form = page.partition('action="/calendars/office?')[2]
    assert form.partition('data-field="')[2].partition('"')[0].split()[0] == field

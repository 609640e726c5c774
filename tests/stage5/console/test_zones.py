"""Pages take times in the zone that they name, and a backfill lists its runs before they start."""

import re
from collections.abc import Iterator
from datetime import datetime, timedelta
from typing import Any
from zoneinfo import ZoneInfo

import pytest
from selenium.webdriver import Chrome

from common.domain.status import Status
from common.domain.task import Task
from common.features.audit.entry import AuditQuery
from common.features.schedules.schedule import Schedule
from common.features.schedules.timetable import with_zone
from tests.stage5.automation.jobs.console.sample_jobs import PLAIN, allow_jobs, put
from tests.stage5.console.conftest import Browser, ConsoleBackend, MakeApi
from tests.stage5.console.page import Page

pytestmark = pytest.mark.long

SHANGHAI = "Asia/Shanghai"
BACKFILL = "/schedules/nightly/backfill"
DECEMBER_28 = f"{BACKFILL}?from=2025-12-28T00:00&until=2025-12-28T23:59"


def put_nightly(backend: ConsoleBackend, **fields: Any) -> None:
    usual = {"cron": "30 2 * * *", "timezone": SHANGHAI, "task": {"content": "true"}}
    backend.service.put_schedule("nightly", Schedule.of(usual | fields), "tester")


def listed(page: str) -> list[str]:
    return re.findall(r'data-local="(.*?)"', page)


def hidden_fields(page: str) -> dict[str, Any]:
    return dict(re.findall(r'type="hidden" name="(\w+)" value="(.*?)"', page))


def task_of(backend: ConsoleBackend, task_id: str) -> Task:
    task = backend.service.get(task_id)
    assert task
    return task


def local(stamp: str, zone: str = SHANGHAI) -> datetime:
    return datetime.fromisoformat(stamp).astimezone(ZoneInfo(zone))


@pytest.mark.parametrize(
    ("typed", "as_start", "as_end"),
    [
        ("2026-07-01 12:00", "2026-07-01T10:00:00Z", "2026-07-01T10:00:00Z"),
        ("2026-03-29T02:30:59", "2026-03-29T01:00:00Z", "2026-03-29T01:00:00Z"),
        ("2026-10-25T02:30", "2026-10-25T00:30:00Z", "2026-10-25T01:30:00Z"),
        *((text, text, text) for text in ("2026-07-01T12:00+08:00", "soon", "0001-01-01T00:00")),
    ],
)
def test_a_typed_time_follows_daylight_saving(typed: str, as_start: str, as_end: str) -> None:
    assert with_zone(typed, "Europe/Berlin") == as_start
    assert with_zone(typed, "Europe/Berlin", end=True) == as_end


def test_runs_are_filtered_and_cancelled_in_the_zone_of_the_address(browser: Browser, backend: ConsoleBackend) -> None:
    created = local(task_of(backend, backend.submit("t")).created_at)
    period = f"from={created:%FT%H:%M}&to={created + timedelta(minutes=1):%FT%H:%M}"
    in_utc = browser.get(f"/runs?{period}").text
    assert 'data-zone="UTC"' in in_utc
    assert 'href="/tasks/t"' not in in_utc
    page = browser.get(f"/runs?{period}&zone={SHANGHAI}").text
    browser.post("/tasks/cancel", all="runs", query=hidden_fields(page)["query"].replace("&amp;", "&"))
    assert task_of(backend, "t").status is Status.CANCELLED


@pytest.mark.parametrize("zone", ["Mars/Olympus", "Asia", "../x", "%00"])
def test_an_unknown_zone_is_refused_only_with_a_time(browser: Browser, zone: str) -> None:
    assert browser.get(f"/runs?from=2026-01-01T00:00&zone={zone}").status == 400
    assert browser.get(f"/audit?since=2026-01-01&zone={zone}").status == 400
    assert browser.get(f"/runs?zone={zone}").status == 200


def test_the_audit_log_has_the_days_of_the_zone(browser: Browser, backend: ConsoleBackend) -> None:
    browser.post(f"/tasks/{backend.submit('t')}/cancel")
    entries, _ = backend.service.audit_page(AuditQuery(), 1)
    # These zones are 25 hours apart, so they never have the same date.
    day = local(entries[0]["at"], "Pacific/Kiritimati").date()
    path = f"/audit?since={day}&until={day}&zone=Pacific/"
    assert 'href="/tasks/t"' in browser.get(f"{path}Kiritimati").text
    assert 'href="/tasks/t"' not in browser.get(f"{path}Pago_Pago").text


def test_a_task_starts_at_the_time_of_the_form(browser: Browser) -> None:
    day = datetime.now(ZoneInfo(SHANGHAI)).date() + timedelta(days=2)
    sent = browser.post("/tasks/new", content="true", startAt=f"{day} 09:00", zone=SHANGHAI)
    assert f'class="dated" datetime="{day}T01:00:00' in browser.followed(sent).text


def test_a_job_names_the_zones_of_its_times_and_days(browser: Browser, backend: ConsoleBackend) -> None:
    allow_jobs(backend)
    put(backend, "report", PLAIN | {"schedule": {"cron": "30 2 * * *", "timezone": SHANGHAI}})
    backend.service.pause_schedule("report", "tester", "2150-01-01T00:00:00Z")
    page = browser.get("/jobs/report").text
    assert 'class="dated" datetime="2150-01-01T00:00:00' in page
    assert f">{SHANGHAI}</th>" in page
    assert "data-zone=" not in page
    assert f'data-zone="{SHANGHAI}"' in browser.get("/jobs/report?day=2025-12-28").text


def test_a_backfill_starts_the_listed_runs_once(browser: Browser, backend: ConsoleBackend) -> None:
    put_nightly(backend)
    asked = browser.post(BACKFILL, None, None, **{"from": "2025-12-28T00:00", "until": "2025-12-29T23:59"})
    page = browser.followed(asked).text
    assert listed(page) == ["2025-12-28 02:30:00", "2025-12-29 02:30:00"]
    assert not any(backend.service.counts().values())
    assert "Runs created: 2" in browser.followed(browser.post(BACKFILL, **hidden_fields(page))).text
    assert backend.service.get("nightly.20251227T183000Z")
    assert "No run is missing" in browser.followed(browser.post(BACKFILL, **hidden_fields(page))).text


def test_a_backfill_asks_again_if_the_schedule_has_changed(browser: Browser, backend: ConsoleBackend) -> None:
    put_nightly(backend)
    form = hidden_fields(browser.get(DECEMBER_28).text)
    put_nightly(backend, cron="0 4 * * *")
    page = browser.followed(browser.post(BACKFILL, **form)).text
    assert "Check the list again" in page
    assert listed(page) == ["2025-12-28 04:00:00"]
    assert not any(backend.service.counts().values())


@pytest.mark.parametrize(("day", "hours"), [("2025-03-30", 23), ("2025-10-26", 25), ("2150-01-01", 0)])
def test_a_backfill_has_all_past_hours_of_a_day(
    browser: Browser, backend: ConsoleBackend, day: str, hours: int
) -> None:
    put_nightly(backend, cron="0 * * * *", timezone="Europe/Berlin")
    assert len(listed(browser.get(f"{BACKFILL}?from={day}T00:00&until={day}T23:59").text)) == hours
    assert len(listed(browser.get(f"{BACKFILL}?from={day}&until={day}").text)) == hours


def test_a_backfill_needs_a_schedule_and_a_period(browser: Browser, backend: ConsoleBackend) -> None:
    assert browser.get(BACKFILL).status == 404
    put_nightly(backend)
    assert browser.get(BACKFILL).status == 200
    assert browser.get(f"{BACKFILL}?from=soon").status == 400
    assert "ends before it begins" in browser.get(f"{BACKFILL}?from=2025-02-01T00:00&until=2025-01-01T00:00").text


def move_to(chrome: Chrome, zone: str) -> None:
    chrome.execute_cdp_cmd("Emulation.setTimezoneOverride", {"timezoneId": zone})


@pytest.fixture
def page(chrome: Chrome, make_api: MakeApi) -> Iterator[Page]:
    move_to(chrome, SHANGHAI)
    yield Page(chrome, make_api())
    move_to(chrome, "")


def test_a_colleague_in_another_zone_sees_the_same_times(page: Page, backend: ConsoleBackend) -> None:
    put_nightly(backend)
    page.open(DECEMBER_28)
    assert page.text(".next-times").split() == [SHANGHAI, "2025-12-28", "02:30", "+08:00", "Sun"]
    backend.service.put_schedule("abroad", Schedule.of({"cron": "@daily", "task": {"content": "true"}}), "tester")
    page.open("/jobs")
    assert (SHANGHAI in page.text(".jobs"), "UTC" in page.text(".jobs")) == (False, True)
    page.open("/runs?type=SHELL")
    created = local(task_of(backend, backend.submit("t")).created_at)
    page.shows("td.time", f"{created:%H:%M}")
    assert SHANGHAI in page.text("label:has([name=from])")
    page.run("document.querySelector('[name=from]').value = arguments[0]", f"{created:%FT%H:%M}")
    page.click(".filter button.main")
    page.shows("[data-zone] td.time", f"{created:%H:%M}")
    assert not page.text("#other-zone")

    move_to(page.chrome, "Europe/Berlin")
    page.chrome.refresh()
    page.shows("#other-zone", SHANGHAI)
    page.shows("td.time", f"{created:%H:%M}")
    assert page.run("return document.querySelector('td.time time').title").startswith(f"{created:%F %T}")
    page.open(DECEMBER_28)
    page.shows(".next-times", "2025-12-27 19:30")
    page.shows("footer", "Europe/Berlin")
    page.type("[name=from]", "11")
    assert not page.text("#missing")
    assert not page.complaints()

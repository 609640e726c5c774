"""The page of a job shows its past as days and runs, and leads to one repair."""

import re
from unittest.mock import patch

import pytest
from redis import Redis
from selenium.webdriver import Chrome

from common.features.schedules.schedule import Schedule
from stage5_ops.automation.jobs.console.operations import StoreJobYear
from tests.stage5.automation.open_work.nights import DAY, MONDAY, NIGHTLY, TUESDAY, Nights
from tests.stage5.console.conftest import Browser, ConsoleBackend, MakeApi
from tests.stage5.console.page import Page

pytestmark = pytest.mark.long


@pytest.fixture
def nights(redis: Redis, monkeypatch: pytest.MonkeyPatch) -> Nights:
    monkeypatch.setattr("stage5_ops.console.caching_service.FRESH", {})
    monkeypatch.setattr("stage5_ops.console.caching_service.WITHIN", 30)
    nights = Nights(redis)
    nights.nightly("pay", params=DAY)
    nights.nightly("sync")
    nights.service.put_schedule("sweep", Schedule.of(NIGHTLY | {"task": {"content": "./sweep"}}), "ann")
    return nights


@pytest.fixture
def backend(nights: Nights) -> ConsoleBackend:
    return nights.backend


def cards(page: str) -> list[str]:
    return re.findall(r'<section class="card[^>]* data-key="([\w-]+)"', page)


def blue_buttons(page: str) -> list[str]:
    return re.findall(r'class="(?:button )?main[^"]*" id="([\w-]+)"', page)


@pytest.mark.parametrize("path", ["/jobs/pay", "/jobs/sync", "/schedules/sweep"])
def test_repair_is_the_only_blue_button_while_a_run_is_missing(nights: Nights, browser: Browser, path: str) -> None:
    name = path.rpartition("/")[2]
    assert blue_buttons(browser.get(path).text) == ["start"]
    nights.fail(name, MONDAY)
    page = browser.get(path).text
    assert blue_buttons(page) == ["repair"]
    assert "1 missing" in page.partition("</h1>")[0]
    for link in (f"/repairs/new?job={name}", f"/jobs/{name}/close"):
        assert f'href="{link}"' in page
        assert browser.get(link).status == 200


def test_a_job_whose_days_count_has_its_days_and_no_calendar(nights: Nights, browser: Browser) -> None:
    nights.fail("pay", MONDAY)
    with patch.object(StoreJobYear, "_days", side_effect=AssertionError("the year was read")):
        assert cards(browser.get("/jobs/pay").text) == ["schedule", "days", "runs"]
    assert "No runs on this day" in browser.get("/jobs/pay?day=2020-01-01").text


def test_a_job_without_days_says_what_is_missing_and_why(nights: Nights, browser: Browser) -> None:
    nights.fail("sync", MONDAY)
    page = browser.get("/jobs/sync").text
    assert cards(page) == ["schedule", "open-work", "runs"]
    missing = page.partition('id="open-work"')[2].partition("</section>")[0]
    assert re.search(f"#1</a>.*exit code 1.*{MONDAY}", missing, re.DOTALL)


def test_a_missed_time_keeps_its_reason_after_the_next_run(nights: Nights, browser: Browser) -> None:
    nights.miss("sync", MONDAY, MONDAY)
    nights.finish(nights.fire("sync", TUESDAY))
    times = browser.get("/jobs/sync").text.partition('id="outcomes"')[2].partition("</details>")[0]
    assert (MONDAY in times, "away" in times, TUESDAY in times) == (True, True, False)


def test_work_that_is_no_longer_listed_is_counted_above_the_days(nights: Nights, browser: Browser) -> None:
    nights.fail("pay", MONDAY)
    nights.redis.hset("work:pay", "dropped", 7)
    assert "no longer listed: 7" in browser.get("/jobs/pay").text


def test_the_form_is_open_until_the_first_run_and_then_one_click_away(
    nights: Nights, make_api: MakeApi, chrome: Chrome
) -> None:
    page = Page(chrome, make_api())
    page.open("/jobs/pay")
    page.shows("#run", "Yesterday")
    nights.finish(nights.fire("pay", MONDAY))
    page.open("/jobs/pay")
    assert page.text("#run") == ""
    page.click("#open-form")
    assert chrome.execute_script("return document.querySelector('#open-form').offsetWidth") > 0
    page.click("#start")
    page.shows("h1", "pay #2")
    assert page.complaints() == []

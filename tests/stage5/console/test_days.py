"""What a cell of the table of days shows in place, and how the table fits a screen."""

import html
import json
import re

import pytest
from selenium.webdriver import Chrome

from common.features.schedules.schedule import Schedule
from tests.stage5.automation.jobs.flows.stepped import ANN
from tests.stage5.automation.open_work.nights import DAY, NIGHTLY, Nights
from tests.stage5.console.conftest import Browser, ConsoleBackend, MakeApi
from tests.stage5.console.dates import ago
from tests.stage5.console.page import Page

pytestmark = pytest.mark.long

BOX = "return document.querySelector(arguments[0]).getBoundingClientRect().toJSON()"


@pytest.fixture
def nights(backend: ConsoleBackend) -> Nights:
    return Nights(backend.redis)


def shown_output(page: str) -> list[str]:
    return [html.unescape(text) for text in re.findall(r'<pre class="output"[^>]*>(.*?)</pre>', page, re.DOTALL)]


def test_a_cell_has_the_error_the_last_lines_and_the_links_for_exactly_its_work(
    nights: Nights, browser: Browser
) -> None:
    nights.put_job({"jobId": "pay", "params": DAY | {"region": {}}, "task": {"content": "./pay"}})
    lines = [f"paid {number}" for number in range(20)]
    for region in ("eu", "us"):
        nights.service.put_schedule(region, Schedule.of(NIGHTLY | {"job": "pay", "params": {"region": region}}), ANN)
        nights.fail_with(nights.fire(region, ago(2)), "\n".join([*lines, f"\x1b[31m<b>{region}</b> refused\x1b[0m\n"]))
    (choice,) = [f"pay/{work['workId']}" for work in nights.open() if work["params"]["region"] == "us"]

    table = browser.get("/days").text
    page = browser.get(f"/days/pay/{ago(2)}?schedule=us").text

    assert f'?schedule=us" aria-label="pay region=us, {ago(2)}: Not done · failed"' in table
    assert shown_output(page) == ["\n".join([*lines[-7:], "<b>us</b> refused"])]
    assert "exit code 3" in page
    assert "<b>us" not in page
    assert re.findall(r'href="([^"]+)\?only=([^"]+)"', page) == [("/repairs/new", choice), ("/days/close", choice)]
    (job,) = json.loads(browser.get("/api/v1/days").text)["jobs"]
    assert [row["params"] for row in job["schedules"]] == [{"region": "eu"}, {"region": "us"}]
    assert "Repair all 2" in browser.get(f"/days/pay/{ago(2)}").text


def test_a_cell_with_much_work_has_one_link_that_repairs_all_of_it(nights: Nights, browser: Browser) -> None:
    nights.nightly("tick", repair="all", schedule=NIGHTLY | {"cron": "*/20 * * * *"})
    nights.miss("tick", "2026-06-01", "2026-06-02")
    nights.undone()

    assert 'href="/repairs/new?day=tick/2026-06-01">Repair all 66<' in browser.get("/days/tick/2026-06-01").text


def test_the_cell_of_a_workflow_shows_the_step_that_has_failed(nights: Nights, browser: Browser) -> None:
    nights.nightly("night", params=DAY, workflow={"tasks": {"load": {"content": "./load"}}})
    nights.fail_with(f"{nights.fire('night', ago(2))}.load", "loading\nno space left\n")

    page = browser.get(f"/days/night/{ago(2)}").text

    assert '<b class="text">load</b>' in page
    assert shown_output(page) == ["loading\nno space left"]


def test_the_only_number_in_a_cell_counts_the_runs_that_are_not_done(nights: Nights, browser: Browser) -> None:
    nights.nightly("export", task={"content": "./export $TASK_SCHEDULED_AT"}, schedule=NIGHTLY | {"cron": "0 * * * *"})
    for day, hour, ok in ((3, 1, True), (3, 2, True), (2, 1, False), (2, 2, False), (2, 3, True)):
        nights.finish(nights.fire("export", ago(day), hour=hour), ok=ok)
    nights.skip_to("export", int(nights.store.now()) + 3600)

    cells = dict(re.findall(r'href="/days/export/([\d-]+)"[^>]*>([^<]*)</a>', browser.get("/days").text))

    assert (cells[ago(3)], cells[ago(2)]) == ("", "2")


def test_a_phone_shows_old_faults_at_once_and_keeps_the_dates_in_sight(
    nights: Nights, chrome: Chrome, make_api: MakeApi
) -> None:
    for number in range(30):
        nights.nightly(f"job-{number:02}", params=DAY)
    nights.fail("job-28", ago(30))
    nights.fail_with(nights.fire("job-29", ago(12)), "paying\nthe bank is closed\n")
    cell = f"[href='/days/job-29/{ago(12)}']"
    page = Page(chrome, make_api())
    page.resize(390, 844)

    page.open("/")
    for fault in (cell, ".older"):
        box = page.run(BOX, fault)
        assert 0 <= box["left"] < box["right"] <= 390
        assert 0 <= box["top"] < box["bottom"] <= 844
    page.click(cell)
    page.shows(".day-panel pre", "the bank is closed")
    page.click(".day-panel [data-hide]")
    assert page.run("return document.querySelector('.day-panel').hidden")

    for width in (390, 1440):
        page.resize(width, 600)
        page.open("/days")
        page.run("scrollTo(0, 500)")
        assert page.run(BOX, ".day-table thead")["top"] == pytest.approx(page.run(BOX, ".top")["bottom"], abs=2)
        widths = page.run("return [...document.querySelectorAll('.day-table td')].map((cell) => cell.offsetWidth)")
        assert max(widths) - min(widths) <= 1
    assert page.complaints() == []

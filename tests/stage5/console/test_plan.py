"""In a browser, the tick of a group stands for its rows, and the counts of runs stay current."""

import pytest
from selenium.webdriver import Chrome, Keys

from dts_tools.lab.until import until
from stage5_ops.automation.repairs.store import RepairStore
from stage5_ops.console.formats import format_number
from tests.stage5.automation.open_work.nights import DAY, MONDAY, TUESDAY, Nights
from tests.stage5.console.conftest import ConsoleBackend, MakeApi
from tests.stage5.console.page import Page

pytestmark = pytest.mark.long


def test_a_group_is_ticked_without_one_of_its_rows(chrome: Chrome, make_api: MakeApi, backend: ConsoleBackend) -> None:
    nights = Nights(backend.redis)
    nights.nightly("pay", params=DAY)
    nights.miss("pay", "2026-05-01", "2026-05-20")
    nights.undone()
    nights.fail("pay", MONDAY)
    Page(chrome, make_api()).open("/repairs/new")
    start = chrome.find_element("id", "start")
    missed = chrome.find_element("css selector", "[data-kind=missed]")
    group, first, *_ = missed.find_elements("css selector", "input[type=checkbox]")
    assert start.text == "Start 1 run"
    assert not first.is_displayed()

    group.click()
    group.send_keys(Keys.ENTER)
    assert start.text == "Start 21 runs"
    missed.find_element("css selector", "summary").click()
    first.click()
    assert start.text == "Start 20 runs"
    assert group.get_property("indeterminate")
    start.click()

    repairs = RepairStore(nights.store)
    until(repairs.running)
    (summary,) = repairs.running()
    repair = repairs.get(summary.repair_id)
    assert repair
    assert (repair.count, repair.item(0).params) == (20, {"day": "2026-05-02"})


def test_the_open_start_page_counts_again_when_work_is_done(
    chrome: Chrome, make_api: MakeApi, backend: ConsoleBackend
) -> None:
    nights = Nights(backend.redis)
    nights.nightly("pay", params=DAY)
    nights.fail("pay", MONDAY)
    nights.fail("pay", TUESDAY)
    page = Page(chrome, make_api())
    page.open("/")
    page.shows("h1", "2 runs are missing")
    nights.fail("pay", "2026-06-03")
    page.shows("h1", "3 runs are missing")

    nights.finish(nights.run("pay", day=MONDAY))

    page.shows("h1", "2 runs are missing")


def test_the_button_writes_a_thousand_as_the_page_does(
    chrome: Chrome, make_api: MakeApi, backend: ConsoleBackend
) -> None:
    nights = Nights(backend.redis)
    for job_id in ("pay", "report", "mail"):
        nights.nightly(job_id, params=DAY)
        nights.miss(job_id, "2025-06-01", "2026-05-20")
    nights.undone()
    page = Page(chrome, make_api())
    page.open("/repairs/new")

    page.click("[data-group]")

    assert page.text("#start") == f"Start {format_number(1000)} runs"

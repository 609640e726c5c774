"""The table of days shows a pipeline, and a range of its cells leads to the plan of a backfill."""

from urllib.parse import parse_qs, urlsplit

import pytest
from selenium.webdriver import ActionChains, Chrome, Keys

from stage5_ops.automation.jobs.flows.followers import Followers
from stage5_ops.automation.repairs.backfills.operations import StoreBackfills
from stage5_ops.automation.repairs.operations import StoreRepairs
from stage5_ops.automation.repairs.services import Repairer
from tests.stage5.automation.jobs.flows.stepped import ANN
from tests.stage5.automation.open_work.days.june import June, june
from tests.stage5.automation.open_work.nights import DAY, NIGHTLY
from tests.stage5.console.conftest import ConsoleBackend, MakeApi
from tests.stage5.console.page import Page

pytestmark = pytest.mark.long

TABLE = f"/days?until={june(6)}"
TASK = {"content": "./work"}


@pytest.fixture
def warehouse(backend: ConsoleBackend) -> June:
    """`revenue` needs `orders` and `payments`, and `monthly` needs `revenue`. Three days of June are done."""
    found = June(backend.redis)
    found.nightly("orders", params=DAY)
    found.nightly("payments", params=DAY)
    after = ["orders", "payments"]
    found.put_job({"jobId": "revenue", "params": {"day": {"type": "date"}}, "after": after, "task": TASK})
    found.put_job({"jobId": "monthly", "params": {"month": {"type": "month"}}, "after": "revenue", "task": TASK})
    found.succeed("orders", 1, 2, 3)
    found.succeed("payments", 1, 2, 3)
    work(found)
    return found


def work(jobs: June) -> None:
    """Let all repairs and followers succeed."""
    for _ in range(4):
        Repairer(jobs.store).step()
        jobs.undone()
        Followers(jobs.store, "manager-1").step()
        jobs.finish_families()


def backfill(jobs: June, job_id: str, days: str, **options: bool) -> str:
    backfills = StoreBackfills.on(jobs.service)
    plan = backfills.plan_job_backfill(job_id, days, **options)
    assert plan
    repair = backfills.backfill_job(job_id, days, plan["planId"], ANN, at_once=1, **options)
    assert repair
    return repair["repairId"]


def cell(job_id: str, day: int) -> str:
    return f".day-table [href='/days/{job_id}/{june(day)}']"


def label(page: Page, selector: str) -> str:
    return str(page.run("return document.querySelector(arguments[0]).ariaLabel", selector))


def asked(page: Page) -> dict[str, list[str]]:
    page.shows("#count", "uns: ")
    return parse_qs(urlsplit(page.chrome.current_url).query)


def test_the_table_shows_inputs_hours_months_and_outdated_days(
    warehouse: June, chrome: Chrome, make_api: MakeApi
) -> None:
    hour = {"hour": {"type": "hour", "default": "last-hour"}}
    warehouse.nightly("clicks", params=hour, schedule=NIGHTLY | {"cron": "0 * * * *"})
    warehouse.succeed("clicks", 2, hour=4)
    warehouse.finish(warehouse.fire("clicks", june(2), hour=5), ok=False)
    backfill(warehouse, "orders", june(2), again=True, followers=False)
    work(warehouse)
    warehouse.fail("payments", june(4))
    backfill(warehouse, "orders", f"{june(5)}..{june(6)}")
    page = Page(chrome, make_api())

    for width in (1440, 390):
        page.resize(width)
        page.open(TABLE)
        assert "needs orders + payments" in page.text("[data-key=revenue] th")
        assert label(page, cell("revenue", 2)) == f"revenue, {june(2)}: Outdated · an input was redone"
        assert label(page, cell("revenue", 4)).endswith("Not done · waits for payments")
        assert label(page, cell("orders", 5)).endswith("Queued · waits in a repair or backfill")
        bars = "return [...document.querySelectorAll('td .hour-strip rect')].map((bar) => bar.outerHTML)"
        assert '<rect class="h-open" x="4" width="1" height="1"></rect>' in page.run(bars)
        widths = "return [...document.querySelectorAll(arguments[0])].map((cell) => cell.offsetWidth)"
        day_width = page.run(widths, "[data-key=orders] td")[0]
        assert page.run(widths, "[data-key=monthly] td") == pytest.approx([8 * day_width, 6 * day_width], abs=8)
    page.type(cell("revenue", 2), Keys.ARROW_DOWN)
    assert label(page, ":focus").startswith("monthly, 2026-06: ")
    assert page.complaints() == []


def test_a_range_is_selected_by_mouse_keyboard_and_taps(warehouse: June, chrome: Chrome, make_api: MakeApi) -> None:
    page = Page(chrome, make_api())
    page.resize(1440)
    page.open(TABLE)
    first, last = (chrome.find_element("css selector", cell("orders", day)) for day in (5, 2))
    ActionChains(chrome).click_and_hold(first).move_to_element(last).release().perform()
    page.shows(".day-range", f"orders {june(2)} – {june(5)}")
    warehouse.fail("payments", june(4))
    page.shows("[data-key=payments] th", "1 missing")
    assert page.run("return document.querySelectorAll('td.selected').length") == 4
    page.press(Keys.ESCAPE)
    assert not page.text(".day-range")

    page.type(cell("orders", 3), Keys.SHIFT, Keys.ARROW_RIGHT, Keys.ARROW_RIGHT)
    page.press(Keys.ENTER)
    page.press(Keys.ENTER)
    assert asked(page) == {"from": [june(3)], "until": [june(5)]}
    assert page.text("#count") == "Missing runs: 2"

    page.resize(390, 844)
    page.open(TABLE)
    page.click(cell("orders", 1))
    page.click(".day-panel [data-select]")
    page.click(cell("orders", 3))
    page.click(".day-range [data-again]")
    assert asked(page) == {"from": [june(1)], "until": [june(3)], "again": ["on"]}
    assert page.text("h1") == "Recompute days"
    assert page.complaints() == []


def test_a_recompute_that_ends_early_offers_the_plan_for_the_rest(
    warehouse: June, chrome: Chrome, make_api: MakeApi
) -> None:
    repair_id = backfill(warehouse, "orders", f"{june(1)}..{june(3)}", again=True, followers=False)
    page = Page(chrome, make_api())
    page.open(f"/repairs/{repair_id}")
    page.shows("h1", "Backfill under way")
    for ok in (True, False):
        Repairer(warehouse.store).step()
        (run_id,) = warehouse.ready()
        warehouse.finish(run_id, ok=ok)
    Repairer(warehouse.store).step()

    page.shows("#rest", f"{june(2)} – {june(3)}")
    page.click("#rest a")

    assert asked(page) == {"from": [june(2)], "until": [june(3)], "again": ["on"], "followers": ["no"]}
    assert page.text("#count") == "Runs: 2"


def test_a_recompute_names_who_was_quicker_and_the_audit_log_has_it(
    warehouse: June, chrome: Chrome, make_api: MakeApi
) -> None:
    page = Page(chrome, make_api())
    page.open(f"/jobs/orders/backfill?from={june(1)}&again=on")
    backfill(warehouse, "orders", june(1), again=True)
    work(warehouse)

    page.click("#missing button.main")

    page.shows(".messages", f"ann has started a backfill of {june(1)} since you saw the plan")
    page.click("#missing button.main")
    page.shows("h1", "Backfill under way")
    page.open("/audit")
    page.shows("main", "also for days that were done")


def test_the_audit_log_names_a_closed_day(warehouse: June, make_api: MakeApi) -> None:
    warehouse.fail("payments", june(4))
    browser = make_api().browser()
    (choice,) = (work["choice"] for work in warehouse.work("payments", 4))

    browser.post("/days/close", shown=choice, close=choice, note="paid at the bank")

    assert june(4) in browser.get("/audit").text


@pytest.mark.usefixtures("warehouse")
def test_the_page_of_a_month_leads_to_other_months(make_api: MakeApi) -> None:
    page = make_api().browser().get("/days/monthly/2026-03-31").text
    assert 'href="/days/monthly/2026-02-28">Month before' in page
    assert 'href="/days/monthly/2026-04-01">Month after' in page


def test_a_follower_expects_an_old_day_that_its_leader_is_about_to_do(warehouse: June) -> None:
    backfill(warehouse, "orders", "2026-05-01")
    (expected,) = warehouse.days.day_work("revenue", "2026-05-01")
    assert expected["reason"] == "later"


def test_a_follower_still_waits_while_the_repair_of_its_input_is_queued(warehouse: June) -> None:
    warehouse.fail("orders", june(4))
    repairs = StoreRepairs.on(warehouse.service)
    repairs.start_repair([work["key"] for work in repairs.plan_repair()["runs"]], False, ANN)

    (waiting,) = warehouse.work("revenue", 4)
    assert (waiting["reason"], waiting["waitsFor"]) == ("leader", "orders")


def test_a_plan_counts_each_follower_once(warehouse: June, chrome: Chrome, make_api: MakeApi) -> None:
    warehouse.fail("orders", june(4))
    warehouse.fail("payments", june(4))
    page = Page(chrome, make_api())
    page.open("/repairs/new")
    page.shows("#then", "Jobs that follow once their inputs are done: 2")

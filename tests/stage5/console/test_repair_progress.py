"""While a repair runs and after it, the console shows what is left to do."""

import pytest
from selenium.webdriver import Chrome

from stage5_ops.automation.repairs.operations import StoreRepairs
from stage5_ops.automation.repairs.services import Repairer
from tests.stage5.automation.jobs.flows.stepped import ANN
from tests.stage5.automation.open_work.nights import DAY, MONDAY, SAME_DAY, TUESDAY, Nights
from tests.stage5.console.conftest import ConsoleBackend, MakeApi
from tests.stage5.console.page import Page

pytestmark = pytest.mark.long


@pytest.fixture
def nights(backend: ConsoleBackend) -> Nights:
    found = Nights(backend.redis)
    found.nightly("pay", params=DAY)
    found.follower("mail", "pay", SAME_DAY, params=DAY)
    return found


def repair(nights: Nights) -> str:
    """Start a repair of all that has failed."""
    repairs = StoreRepairs.on(nights.service)
    started = repairs.start_repair([work["key"] for work in repairs.plan_repair()["runs"]], False, ANN)
    Repairer(nights.store).step()
    return started["repairId"]


def test_repair_is_offered_while_another_day_is_being_repaired(
    nights: Nights, chrome: Chrome, make_api: MakeApi
) -> None:
    monday = nights.fail("pay", MONDAY)
    repair(nights)
    page = Page(chrome, make_api())
    page.open("/")
    page.shows("h1", "1 run is missing")
    assert not page.text("#repair-all")

    # The repair now waits for the follower of Monday.
    nights.finish(monday)
    nights.fail("pay", TUESDAY)

    page.shows("#repair-all", "Repair")


def test_a_repair_shows_the_errors_of_its_runs_and_followers(nights: Nights, chrome: Chrome, make_api: MakeApi) -> None:
    monday = nights.fail("pay", MONDAY)
    tuesday = nights.fail("pay", TUESDAY)
    repair_id = repair(nights)
    page = Page(chrome, make_api())
    page.open(f"/repairs/{repair_id}")

    nights.finish(monday)
    nights.fail_with(tuesday, "the bank is closed\n")
    nights.fail_with(nights.follow(), "the mail server is down\n")
    page.shows("#failed-followers", "the mail server is down")
    Repairer(nights.store).step()
    page.shows("h1", "Repair ended")
    nights.finish(nights.run("pay", day=TUESDAY))
    page.open(f"/repairs/{repair_id}")

    assert "Failed followers 1" in page.text("#status")
    assert f"day={MONDAY}" in page.text("#failed-followers")
    assert "the bank is closed" in page.text("#items")
    page.open("/repairs")
    assert "Failed followers 1" in page.text("main")


def test_a_phone_shows_only_the_day_that_is_worked_on(nights: Nights, chrome: Chrome, make_api: MakeApi) -> None:
    nights.nightly("payout", params={"day": {"type": "date", "default": "yesterday"}})
    nights.fail("payout", TUESDAY)
    page = Page(chrome, make_api())
    page.resize(390, 844)

    def shown(path: str, selector: str) -> tuple[bool, bool]:
        page.open(path)
        return MONDAY in page.text(selector), TUESDAY in page.text(selector)

    assert shown("/repairs/new", "#plan") == (True, False)
    assert shown(f"/days/payout/{MONDAY}", "#day-work") == (True, False)
    assert shown(f"/repairs/{repair(nights)}", "#items") == (True, False)

"""The pages around a repair agree on what is missing, and name its days, doubts and pauses."""

import re

import pytest

from stage5_ops.automation.repairs.services import Repairer
from tests.stage5.automation.open_work.nights import DAY, MONDAY, SAME_DAY, TUESDAY, Nights
from tests.stage5.automation.repairs.bad_week import DOUBTFUL, WEDNESDAY, fail, miss, repaired, two_regions
from tests.stage5.automation.repairs.bad_week import backend as backend  # noqa: PLC0414
from tests.stage5.automation.repairs.bad_week import bad_week as bad_week  # noqa: PLC0414
from tests.stage5.automation.repairs.bad_week import nights as nights  # noqa: PLC0414
from tests.stage5.automation.repairs.plan_form import PlanForm
from tests.stage5.console.conftest import Browser
from tests.stage5.console.conftest import browser as browser  # noqa: PLC0414
from tests.stage5.console.conftest import make_api as make_api  # noqa: PLC0414

pytestmark = pytest.mark.long


@pytest.mark.usefixtures("bad_week")
def test_a_plan_whose_ticked_work_is_done_only_links_to_the_rest(nights: Nights, browser: Browser) -> None:
    second_tab = PlanForm.at(browser)
    started = PlanForm.at(browser).send()
    assert len(repaired(nights)) == 3
    assert "Missing runs: 3." in browser.followed(started).text

    rest = PlanForm(browser, second_tab.send().text)

    assert "3 of the ticked runs got done or closed meanwhile" in rest.text
    assert rest.groups() == {}
    assert '<a href="/repairs/new">Missing runs: 3.</a>' in rest.page
    assert repaired(nights) == []


def test_a_folded_group_names_its_days(nights: Nights, browser: Browser) -> None:
    miss(nights, "pay", MONDAY, TUESDAY)
    miss(nights, "report", MONDAY, TUESDAY)
    assert f"Missed 4 {MONDAY}, {TUESDAY} pay, report" in PlanForm.at(browser).text
    miss(nights, "pay", WEDNESDAY, "2026-06-09")
    assert f"Missed 11 {MONDAY} – 2026-06-09 pay, report" in PlanForm.at(browser).text


def test_a_group_without_dates_names_its_planned_times(nights: Nights, browser: Browser) -> None:
    nights.nightly("snapshot", repair="all")
    miss(nights, "snapshot", MONDAY, WEDNESDAY)
    assert f"Missed 3 {MONDAY}, " in PlanForm.at(browser).text


def test_the_closing_page_also_names_the_payout_by_hand(nights: Nights, browser: Browser) -> None:
    two_regions(nights)
    nights.finish(nights.run("payout", day=MONDAY, region="eu", batch=50))
    europe, america = browser.get("/jobs/payout/close").text.split('name="close"')[1:]
    assert "payout#3 has done this day with other values" in europe
    assert "payout#3" not in america


def test_the_start_page_counts_a_finished_run_before_its_repair_does(nights: Nights, browser: Browser) -> None:
    fail(nights, "pay", MONDAY)
    fail(nights, "report", MONDAY)
    PlanForm.at(browser).send()
    Repairer(nights.store).step()

    nights.finish(nights.ready()[0])

    page = browser.get("/").text
    assert "1 run is missing" in page
    assert ": 1 of 2 finished" in page


def test_a_paused_follower_is_not_promised_and_its_pause_is_named(nights: Nights, browser: Browser) -> None:
    for follower, leader in (("receipt", "pay"), ("revenue", "pay"), ("mail", "revenue")):
        nights.follower(follower, leader, SAME_DAY, params=DAY)
    fail(nights, "pay", MONDAY)
    nights.pauses.pause_jobs(["revenue"], "audit", "ann")
    plan = PlanForm.at(browser)
    assert re.findall(r'then">then starts ([^<]+)', plan.page) == ["receipt"]

    started = plan.send()

    assert repaired(nights) == [f"pay {MONDAY}", f"receipt {MONDAY}"]
    nights.pauses.pause_jobs(["report"], "audit", "ann")
    progress = PlanForm(browser, browser.followed(started).text).text
    assert "repaired only after it ends. Paused: revenue" in progress
    assert "report" not in progress
    assert "Paused: revenue" in PlanForm.at(browser, "job=revenue").text
    assert "Paused:" not in PlanForm.at(browser, "job=pay").text


@pytest.mark.usefixtures("bad_week")
def test_a_refused_plan_counts_all_missing_runs_and_not_only_its_rows(nights: Nights, browser: Browser) -> None:
    plan = PlanForm.at(browser)
    nights.pauses.pause_jobs(["pay"], "audit", "ann")
    again = PlanForm(browser, plan.send().text)
    assert re.findall(r"Missing runs: (\d+)", again.text) == ["6"]
    assert "Left out 1" in again.text


def test_many_doubts_are_not_folded(nights: Nights, browser: Browser) -> None:
    nights.nightly("payout", params=DAY | {"batch": {"type": "integer", "default": 500}})
    miss(nights, "payout", MONDAY, "2026-06-07")
    fail(nights, "pay", MONDAY)
    for day in range(1, 8):
        nights.finish(nights.run("payout", day=f"2026-06-0{day}", batch=50))
    plan = PlanForm.at(browser)
    assert len(plan.groups()[DOUBTFUL]) == 7
    assert re.search(rf"<details open>\s*<summary><b>{DOUBTFUL}", plan.page)


def test_a_mistyped_address_does_not_blame_a_job(browser: Browser) -> None:
    for query in ("day=x", "job=nope"):
        answer = browser.get(f"/repairs/new?{query}")
        assert (answer.status, "The job is invalid" in answer.text) == (400, False)
    assert browser.get("/days/close").headers["Location"] == "/repairs/new"

"""The console lists all missing runs by their causes, and starts exactly what it has shown for the ticked ones."""

from typing import Any
from unittest.mock import create_autospec

import pytest

from stage5_ops.automation.open_work.store import OpenWorkStore
from stage5_ops.automation.repairs.index_store import WorkIndex
from stage5_ops.automation.repairs.operations import StoreRepairs
from tests.stage5.automation.open_work.nights import DAY, MONDAY, SAME_DAY, TUESDAY, Nights
from tests.stage5.automation.repairs.bad_week import DOUBTFUL, DOWN, WEDNESDAY, fail, miss, repaired, two_regions
from tests.stage5.automation.repairs.bad_week import backend as backend  # noqa: PLC0414
from tests.stage5.automation.repairs.bad_week import bad_week as bad_week  # noqa: PLC0414
from tests.stage5.automation.repairs.bad_week import nights as nights  # noqa: PLC0414
from tests.stage5.automation.repairs.plan_form import PlanForm
from tests.stage5.console.conftest import Browser
from tests.stage5.console.conftest import browser as browser  # noqa: PLC0414
from tests.stage5.console.conftest import make_api as make_api  # noqa: PLC0414

pytestmark = pytest.mark.long


@pytest.mark.usefixtures("bad_week")
def test_all_missing_runs_are_listed_by_cause_and_only_failures_have_ticks(browser: Browser) -> None:
    plan = PlanForm.at(browser)
    assert list(plan.groups().items()) == [
        (DOWN, [f"[x] pay {MONDAY}", f"[x] report {MONDAY}"]),
        ("Failed: Error: no such table", [f"[x] report {TUESDAY}"]),
        ("Missed", [f"[] pay {TUESDAY}", f"[] pay {WEDNESDAY}"]),
        ("Cancelled", [f"[] report {WEDNESDAY}"]),
    ]
    assert "Missing runs: 6." in plan.text


@pytest.mark.usefixtures("bad_week")
def test_the_ticks_of_groups_and_rows_work_without_scripts(nights: Nights, browser: Browser) -> None:
    plan = PlanForm.at(browser)
    plan.click_row("report", MONDAY)
    plan.click_group("Failed: Error: no such table")
    plan.click_group("Missed")
    assert plan.send().status == 303
    assert repaired(nights) == [f"pay {MONDAY}", f"pay {TUESDAY}", f"pay {WEDNESDAY}"]


@pytest.mark.usefixtures("bad_week")
def test_a_missed_day_has_a_tick_only_for_who_came_from_it(nights: Nights, browser: Browser) -> None:
    choice = StoreRepairs.on(nights.service).plan_repair()["notDone"][0]["choice"]
    for query in (f"day=pay/{TUESDAY}", f"only={choice}"):
        assert PlanForm.at(browser, query).groups() == {"Missed": [f"[x] pay {TUESDAY}"]}
    night = {"Failed: Error: no such table": [f"[x] report {TUESDAY}"], "Missed": [f"[] pay {TUESDAY}"]}
    assert PlanForm.at(browser, f"day={TUESDAY}").groups() == night
    assert PlanForm.at(browser, f"choose={choice}").groups()["Missed"] == [f"[x] pay {TUESDAY}", f"[] pay {WEDNESDAY}"]
    for query in ("only=", "only=gone/d1", "day=pay/2026-05-01"):
        assert "nothing to repair" in PlanForm.at(browser, query).text
    for query in ("day=soon", "day=", "job=gone"):
        assert 400 <= browser.get(f"/repairs/new?{query}").status < 500, query


def test_the_ticked_rows_can_be_closed_instead(nights: Nights, browser: Browser) -> None:
    fail(nights, "pay", MONDAY)
    miss(nights, "pay", TUESDAY)
    closing = PlanForm.at(browser).send("/days/close").text
    assert MONDAY in closing
    assert TUESDAY not in closing
    assert repaired(nights) == []


@pytest.fixture
def open_follower(nights: Nights) -> None:
    """The mail of Monday has failed, and so has a later payout for that day."""
    nights.nightly("mail", params=DAY, after={"job": "pay", "params": SAME_DAY})
    fail(nights, "mail", MONDAY)
    fail(nights, "pay", MONDAY)


@pytest.mark.usefixtures("open_follower")
def test_a_follower_has_no_tick_and_runs_once_after_its_job(nights: Nights, browser: Browser) -> None:
    plan = PlanForm.at(browser)
    assert plan.groups() == {DOWN: [f"[x] pay {MONDAY}", f"- mail {MONDAY}"]}
    assert "because they start after their job: 1." in plan.text
    plan.send()
    assert repaired(nights) == [f"mail {MONDAY}", f"pay {MONDAY}"]


@pytest.mark.usefixtures("open_follower")
def test_followers_are_left_out_without_a_second_look(nights: Nights, browser: Browser) -> None:
    PlanForm.at(browser).send(followers="no")
    assert repaired(nights) == [f"pay {MONDAY}"]


def test_followers_that_the_page_has_not_shown_start_nothing(nights: Nights, browser: Browser) -> None:
    nights.follower("mail", "pay", SAME_DAY, params=DAY)
    fail(nights, "pay", MONDAY)
    again = PlanForm(browser, PlanForm.at(browser, "followers=no").send(followers=[]).text)
    assert "Nothing has started, because 1 of the ticked runs would differ" in again.text
    assert "then starts mail" in again.row_text("pay")
    assert repaired(nights) == []
    again.send()
    assert repaired(nights) == [f"mail {MONDAY}", f"pay {MONDAY}"]


@pytest.mark.parametrize(
    ("change", "why"),
    [
        (lambda nights: nights.pauses.pause_jobs(["pay"], "audit", "ann"), "can't start now (pay)"),
        (lambda nights: nights.nightly("pay", params=DAY, title="pay"), "would differ from what you saw (pay)"),
        (lambda nights: OpenWorkStore(nights.store).close("pay", None, "paid", "ann"), "closed meanwhile (pay)"),
    ],
)
def test_nothing_starts_if_a_row_has_changed(nights: Nights, browser: Browser, change: Any, why: str) -> None:
    fail(nights, "pay", MONDAY)
    miss(nights, "report", MONDAY)
    plan = PlanForm.at(browser)
    plan.click_group("Missed")
    change(nights)

    again = PlanForm(browser, plan.send().text)

    assert why in again.text
    assert repaired(nights) == []
    assert again.send().status == 303
    assert f"report {MONDAY}" in repaired(nights)


def test_the_region_of_a_manual_payout_with_other_values_needs_its_own_tick(nights: Nights, browser: Browser) -> None:
    two_regions(nights)
    nights.finish(nights.run("payout", day=MONDAY, region="eu", batch=50))

    plan = PlanForm.at(browser)

    assert plan.groups() == {DOUBTFUL: [f"[] payout {MONDAY} eu"], DOWN: [f"[x] payout {MONDAY} us"]}
    assert "payout#3 succeeded for this day with other values." in plan.row_text("eu")
    assert "payout #3" in browser.followed_to_end(browser.get("/runs?search=payout%233")).text
    assert plan.text.count("Show payout#3") == 1
    plan.click_row("eu")
    plan.send()
    assert repaired(nights) == [f"payout {MONDAY} eu", f"payout {MONDAY} us"]


def test_a_region_that_can_not_run_has_the_warning_too(nights: Nights, browser: Browser) -> None:
    two_regions(nights)
    miss(nights, "payout-eu", TUESDAY)
    nights.finish(nights.run("payout", day=TUESDAY, region="eu", batch=50))
    nights.pauses.pause_jobs(["payout"], "audit", "ann")

    plan = PlanForm.at(browser)

    assert plan.groups()[DOUBTFUL] == [f"- payout {TUESDAY} eu"]
    assert "with other values" in plan.row_text(TUESDAY)
    assert "its job is paused" in plan.row_text(TUESDAY)


def test_a_payout_by_hand_after_the_page_was_shown_starts_nothing(nights: Nights, browser: Browser) -> None:
    two_regions(nights)
    plan = PlanForm.at(browser)
    nights.finish(nights.run("payout", day=MONDAY, region="eu", batch=50))
    assert list(PlanForm(browser, plan.send().text).groups()) == [DOUBTFUL, DOWN]
    assert repaired(nights) == []


@pytest.mark.parametrize(("fields", "batch"), [({}, 500), ({"once": ["day", "region"]}, 50)])
def test_the_certain_work_of_one_region_raises_no_doubt_about_the_other(
    nights: Nights, browser: Browser, fields: dict[str, Any], batch: int
) -> None:
    two_regions(nights, **fields)
    nights.finish(nights.run("payout", day=MONDAY, region="eu", batch=batch))
    assert PlanForm.at(browser).groups() == {DOWN: [f"[x] payout {MONDAY} us"]}


def test_a_region_that_a_job_has_got_later_is_not_done_by_the_first_one(nights: Nights, browser: Browser) -> None:
    nights.put_job({"jobId": "payout", "task": {"content": "./pay"}, "params": DAY})
    two_regions(nights)
    nights.finish(nights.fire("payout-eu", TUESDAY))
    miss(nights, "payout-us", TUESDAY)
    PlanForm.at(browser, f"day=payout/{TUESDAY}").send()
    assert repaired(nights) == [f"payout {TUESDAY} us"]


def test_a_full_plan_reads_only_what_it_takes_and_counts_the_rest(
    nights: Nights, browser: Browser, monkeypatch: pytest.MonkeyPatch
) -> None:
    miss(nights, "pay", "2026-05-01", "2026-05-31")
    nights.store.cancel([nights.fire("pay", MONDAY)], "ann")
    fail(nights, "report", TUESDAY)
    monkeypatch.setattr("stage5_ops.automation.repairs.planning.MOST_ITEMS", 3)
    decode = create_autospec(WorkIndex.open_work, side_effect=WorkIndex.open_work)
    monkeypatch.setattr(WorkIndex, "open_work", decode)

    page = PlanForm.at(browser)

    assert page.groups() == {DOWN: [f"[x] report {TUESDAY}"], "Missed": ["[] pay 2026-05-01", "[] pay 2026-05-02"]}
    assert "Missing runs: 33." in page.text
    assert "30 more remain" in page.text
    assert decode.call_count == 3
    repairs = StoreRepairs.on(nights.service)
    plan = repairs.plan_repair(choose=["cancelled"])
    assert [work["params"]["day"] for work in plan["runs"]] == [MONDAY, TUESDAY]
    assert (len(plan["notDone"]), plan["moreNotDone"], plan["more"]) == (3, 28, 0)
    plan = repairs.plan_repair(choose=["missed"])
    assert ([work["params"]["day"][-2:] for work in plan["runs"]], plan["more"]) == (["01", "02", "03"], 30)

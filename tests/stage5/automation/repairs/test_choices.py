"""A repair takes a doubtful day, or leaves out followers, only if a person asks for that."""

from typing import Any

import pytest

from stage5_ops.automation.open_work.services import OwedWorkScan
from tests.stage5.access.trust.office import PLAIN
from tests.stage5.automation.jobs.random_runs.clock import DAY
from tests.stage5.automation.open_work.test_pages import hidden
from tests.stage5.automation.repairs.morning import Morning, both_shapes, pause, resume
from tests.stage5.automation.repairs.morning import morning as morning  # noqa: PLC0414

pytestmark = pytest.mark.long


def not_done(morning: Morning) -> list[str]:
    OwedWorkScan(morning.store).step()
    rows = morning.plan()["notDone"]
    return [f"{work['jobId']} {work['params']['day'][-1]} {work['reason']['code']}" for work in rows]


def cancel_a_night(morning: Morning) -> str:
    morning.scan()
    (run,) = morning.backend.ready()
    morning.do("ann", "DELETE", f"tasks/{run}")
    return str(run)


def test_a_missed_day_skips_the_step_whose_job_has_done_it_alone(morning: Morning) -> None:
    morning.put("root", "jobs/pay", params={"day": {"type": "date"}}, task={"content": "./pay"})
    morning.daily("close", workflow={"tasks": {"pay": {"job": "pay", "params": {"day": {"from": "day"}}}}})
    morning.scan(2 * DAY)
    morning.work()
    assert not_done(morning) == ["close 2 missed"]
    morning.do("ann", "POST", "jobs/pay/runs", params={"day": "2027-03-02"})
    morning.work()

    morning.repair(morning.plan(choose=["missed"])["runs"])

    assert morning.rounds() == []
    assert not_done(morning) == morning.plan()["runs"] == []


def test_cancelled_and_missed_days_run_only_if_chosen_and_then_in_order(morning: Morning) -> None:
    morning.follower("mail", "pay")
    cancel_a_night(morning)
    morning.scan(2 * DAY)
    morning.work(ok=False)
    assert not_done(morning) == ["pay 2 cancelled", "pay 3 missed"]
    assert [work["params"]["day"] for work in morning.plan()["runs"]] == ["2027-03-04"]
    assert "neither a reason" in morning.refused("ann", "POST", "repairs/plan", choose=["canceled"])

    plan = morning.plan(choose=["cancelled", "missed"])
    assert plan["runs"][1]["notes"] == ["Chosen, although its time was missed"]
    morning.repair(plan["runs"])

    assert morning.rounds() == [[f"{job} {day}"] for day in (2, 3, 4) for job in ("pay", "mail")]
    assert not_done(morning) == []


def test_one_day_is_chosen_by_its_row_or_by_its_run(morning: Morning) -> None:
    first = cancel_a_night(morning)
    cancel_a_night(morning)
    by_run = morning.plan(runs=[{"taskId": first}])
    by_row = morning.plan(choose=[morning.plan()["notDone"][0]["choice"]])
    assert by_run["runs"] == by_row["runs"]

    morning.repair(by_row["runs"])
    assert morning.rounds() == [["pay 2"]]
    assert not_done(morning) == ["pay 3 cancelled"]


def test_the_follower_of_a_closed_day_starts_although_it_has_no_run(morning: Morning) -> None:
    morning.follower("mail", "pay")
    morning.bad_nights(1)
    morning.do("ann", "POST", "open-work/close", jobId="pay", note="done in psql")
    assert not_done(morning) == ["mail 2 not-started"]
    morning.repair(morning.plan(choose=["not-started"])["runs"])
    assert morning.rounds() == [["mail 2"]]


@both_shapes
@pytest.mark.parametrize("way", ["retry", "changed job", "first run"])
def test_a_repair_without_followers_leaves_their_days_visible(morning: Morning, way: str, shape: Any) -> None:
    morning.daily("pay", **shape)
    morning.follower("mail", "pay")
    if way == "first run":
        resume(morning, pause(morning, "pay"))
    else:
        morning.bad_nights(1)
    if way == "changed job":
        morning.daily("pay", task={"content": "./mended"})
    (shown,) = morning.plan(followers=False)["runs"]
    repair = morning.repair([shown])

    assert (shown["followers"], morning.rounds()) == ([], [["pay 2"]])
    assert morning.states(repair) == ["succeeded"]
    assert not_done(morning) == ["mail 2 not-started"]


def test_an_old_version_is_not_shipped_over_a_newer_one_unless_chosen(morning: Morning) -> None:
    def ship(version: str, *, fails: bool) -> None:
        schedule = {"cron": "0 0 * * *", "params": {"version": version}}
        morning.put("root", "jobs/pay", task=PLAIN, params={"version": {}}, schedule=schedule)
        morning.scan()
        morning.given(morning.backend.ready()[0])
        morning.settle()
        morning.given(morning.backend.ready()[0], fails=fails)

    morning.put("root", "jobs/pay", task=PLAIN, params={"version": {}})
    after = {"job": "pay", "params": {"version": {"from": "version"}}}
    morning.put("root", "jobs/ship", task=PLAIN, params={"version": {}}, after=after)
    ship("v1", fails=True)
    shown = morning.plan()["runs"]
    ship("v2", fails=False)

    assert morning.states(morning.repair(shown)) == ["overtaken"]
    (left,) = morning.plan()["leftOut"]
    assert "`repair: last`" in left["reason"]["text"]
    assert morning.states(morning.repair(morning.plan(choose=[left["choice"]])["runs"])) == ["running"]


def test_a_link_chooses_a_cancelled_day_without_followers(morning: Morning) -> None:
    morning.follower("mail", "pay")
    cancel_a_night(morning)
    browser = morning.browser("ann")
    choice = morning.plan()["notDone"][0]["choice"]

    page = browser.get(f"/repairs/new?job=pay&choose={choice}&followers=no").text
    browser.post("/repairs", **hidden(page), followers="no")
    assert morning.rounds() == [["pay 2"]]


def test_a_resume_offers_earlier_failures_too_and_one_run_at_a_time(morning: Morning) -> None:
    morning.bad_nights(1)
    morning.daily("report")
    pause_id = pause(morning, "pay", "report")
    morning.given(morning.start("pay", day="2027-03-03"))
    browser = morning.browser("ann")

    page = browser.followed(browser.post(f"/pauses/{pause_id}/resume", all="1")).text
    assert 'name="one-at-a-time" checked' in page
    browser.post("/repairs", **hidden(page), **{"one-at-a-time": "on"})
    assert morning.rounds() == [["pay 2"], ["report 3"]]

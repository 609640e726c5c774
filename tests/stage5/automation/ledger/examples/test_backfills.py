"""A backfill runs each missing piece of a range once, and costs no regular time."""

import pytest

from common.domain.errors import InvalidJob
from stage5_ops.automation.jobs.unfinished import job_stop_warnings
from stage5_ops.automation.repairs.backfills.documents import JobBackfillPlan
from stage5_ops.automation.repairs.backfills.operations import StoreBackfills
from stage5_ops.automation.repairs.operations import StoreRepairs
from tests.stage5.automation.jobs.flows.stepped import ANN
from tests.stage5.automation.ledger.examples.lab import HOURLY, MAIL, ONCE, PAY, US, YESTERDAY, Lab, daily, job, steps

pytestmark = pytest.mark.long

WEEK = "2027-02-01..2027-02-07"
THREE_DAYS = "2027-02-01..2027-02-03"
CLICKS = job("clicks", params={"hour": {"type": "hour", "default": "last-hour"}}, schedule=HOURLY)
MONTHLY = job("monthly", params={"month": {"type": "month"}}, after="pay")


def plan(lab: Lab, days: str, job_id: str = "pay", **options: bool) -> JobBackfillPlan:
    found = StoreBackfills.on(lab.system.cluster.service).plan_job_backfill(job_id, days, **options)
    assert found
    return found


def start(lab: Lab, days: str, job_id: str = "pay", at_once: int = 0, **options: bool) -> str:
    plan_id = plan(lab, days, job_id, **options)["planId"]
    backfills = StoreBackfills.on(lab.system.cluster.service)
    repair = backfills.backfill_job(job_id, days, plan_id, ANN, at_once=at_once, **options)
    assert repair
    return repair["repairId"]


def fill(lab: Lab, days: str, job_id: str = "pay", **options: bool) -> None:
    start(lab, days, job_id, 0, **options)
    lab.work()


def periods(found: JobBackfillPlan) -> list[str]:
    return [work["period"] for work in found["runs"]]


def left_out(found: JobBackfillPlan) -> list[str]:
    return [work["reason"]["code"] for work in found["leftOut"]]


def test_a_month_has_the_days_that_are_worked_on(lab: Lab) -> None:
    lab.put(PAY)
    assert periods(plan(lab, "2026-12")) == [f"2026-12-{day:02}" for day in range(1, 32)]


def test_it_runs_what_has_failed_or_never_ran_and_nothing_else(lab: Lab) -> None:
    lab.put(PAY)
    lab.hand("pay", "02-02")
    lab.hand("pay", "02-03", broken="pay")
    lab.close("pay", "02-04")

    assert left_out(plan(lab, WEEK)) == ["done", "closed"]
    fill(lab, WEEK)

    assert lab.did("pay") == ["02-02", "02-01", "02-03", "02-05", "02-06", "02-07"]
    assert (periods(plan(lab, WEEK)), lab.open()) == ([], {})


def test_the_rest_of_a_backfill_leaves_out_the_days_that_it_has_done(lab: Lab) -> None:
    lab.put(PAY)
    fill(lab, THREE_DAYS)
    repair_id = start(lab, THREE_DAYS, at_once=3, again=True)
    for task_id in lab.system.let_services_work():
        lab.end(task_id, is_broken=lab.system.command(task_id)["day"] != "2027-02-02")
    lab.work()

    repair = StoreRepairs.on(lab.system.cluster.service).repair(repair_id)

    assert repair
    assert repair["rest"] == ["2027-02-01", "2027-02-03"]


def test_each_region_gets_its_days(lab: Lab) -> None:
    lab.put(PAY)
    lab.schedule("us", US)
    fill(lab, "2027-02-01..2027-02-02")
    assert sorted(lab.did("pay")) == ["02-01", "02-01 us", "02-02", "02-02 us"]


def test_a_job_that_only_people_start_has_days_until_today(lab: Lab) -> None:
    lab.put(job("pay", params={"day": {"type": "date"}}))
    assert left_out(plan(lab, "2027-02-28..2027-03-02")) == ["early"]
    fill(lab, "2027-02-28..2027-03-02")
    assert lab.did("pay") == ["02-28", "03-01"]


@pytest.mark.parametrize("fields", [{}, ONCE], ids=["all", "once"])
def test_again_repeats_done_days_and_the_plan_says_so(lab: Lab, fields: dict[str, object]) -> None:
    lab.put(PAY | fields)
    fill(lab, "2027-02-01..2027-02-02")

    shown = plan(lab, THREE_DAYS, again=True)
    fill(lab, THREE_DAYS, again=True)

    assert (shown["repeats"], shown["once"]) == (2, bool(fields))
    assert lab.did("pay") == ["02-01", "02-02", "02-01", "02-02", "02-03"]


def test_again_skips_a_day_that_somebody_has_repeated_meanwhile(lab: Lab) -> None:
    lab.put(PAY)
    fill(lab, "2027-02-01")
    start(lab, "2027-02-01", again=True)
    lab.hand("pay", "02-01", again=True)
    assert lab.did("pay") == ["02-01", "02-01"]


def test_a_plan_that_has_changed_starts_nothing(lab: Lab) -> None:
    lab.put(PAY)
    shown = plan(lab, WEEK)
    lab.hand("pay", "02-02")
    with pytest.raises(InvalidJob, match="nothing was started"):
        StoreBackfills.on(lab.system.cluster.service).backfill_job("pay", WEEK, shown["planId"], ANN)


def test_a_day_that_was_done_with_other_values_needs_again(lab: Lab) -> None:
    lab.put(PAY)
    lab.hand("pay", "02-02", batch=50)
    assert left_out(plan(lab, THREE_DAYS)) == ["unknown"]
    fill(lab, "2027-02-02", again=True)
    assert lab.did("pay") == ["02-02", "02-02"]


def test_one_hour_can_be_recomputed(lab: Lab) -> None:
    lab.put(CLICKS)
    assert len(periods(plan(lab, "2027-02-01", "clicks"))) == 24
    fill(lab, "2027-02-01T05:00Z..2027-02-01T06:00Z", "clicks")
    fill(lab, "2027-02-01T05:00Z", "clicks", again=True)
    assert lab.did("clicks") == ["02-01T05", "02-01T06", "02-01T05"]


def test_regular_times_wait_for_its_runs_and_then_go_first(lab: Lab) -> None:
    lab.put(CLICKS)
    start(lab, "2027-02-01T00:00Z..2027-02-01T02:00Z", "clicks", at_once=2)
    running = lab.system.let_services_work()
    for hour in ("13", "14", "15", "16"):
        lab.jump(f"03-01T{hour}")
        assert lab.system.let_services_work() == running

    lab.work()

    regular = [f"03-01T{hour}" for hour in ("12", "13", "14", "15")]
    assert lab.did("clicks") == ["02-01T00", "02-01T01", *regular, "02-01T02"]


def test_after_a_failure_the_later_days_stay_listed(lab: Lab) -> None:
    lab.put(PAY)
    start(lab, THREE_DAYS)
    lab.work(broken="pay")
    assert lab.open() == {"02-01": "failed", "02-02": "missed", "02-03": "missed"}
    fill(lab, THREE_DAYS)
    assert lab.did("pay") == ["02-01", "02-02", "02-03"]


def test_with_several_at_once_a_failure_stops_nothing(lab: Lab) -> None:
    lab.put(PAY)
    start(lab, WEEK, at_once=3)
    first, _, _ = lab.system.let_services_work()
    lab.end(first, is_broken=True)
    lab.work()
    assert lab.open() == {"02-01": "failed"}


def test_a_stopped_backfill_lets_go_of_its_followers(lab: Lab) -> None:
    lab.put(PAY, MAIL)
    fill(lab, THREE_DAYS)
    repair_id = start(lab, THREE_DAYS, again=True)
    lab.system.let_services_work()

    StoreRepairs.on(lab.system.cluster.service).stop_repair(repair_id, ANN)
    lab.work()

    assert lab.did("mail") == ["02-01", "02-02", "02-03", "02-01"]
    assert left_out(plan(lab, THREE_DAYS, "mail")) == ["done"] * 3


def test_recomputing_a_week_runs_the_month_once(lab: Lab) -> None:
    lab.put(PAY, MONTHLY)
    assert plan(lab, "2027-02")["followers"] == ["monthly"]
    start(lab, "2027-02", at_once=10)
    lab.work()
    fill(lab, WEEK, again=True)
    assert len(lab.did("monthly")) == 2


def test_a_follower_is_backfilled_only_where_it_has_its_inputs(lab: Lab) -> None:
    lab.put(PAY, MAIL)
    fill(lab, "2027-02-01..2027-02-02", followers=False)
    assert lab.did("mail") == []

    (left,) = plan(lab, THREE_DAYS, "mail")["leftOut"]
    fill(lab, THREE_DAYS, "mail")

    assert left["reason"]["text"] == "its input pay 2027-02-03 is not done"
    assert lab.did("mail") == ["02-01", "02-02"]


def test_an_outdated_day_runs_in_a_backfill_and_in_a_repair_that_chooses_it(lab: Lab) -> None:
    lab.put(PAY, MAIL)
    fill(lab, "2027-02-01..2027-02-02")
    fill(lab, "2027-02-01..2027-02-02", again=True, followers=False)
    assert lab.open("mail") == {"02-01": "outdated", "02-02": "outdated"}

    fill(lab, "2027-02-01", "mail")
    lab.repair("outdated")

    assert lab.did("mail") == ["02-01", "02-02"] * 2


def test_a_day_is_missing_although_one_of_its_steps_is_done(lab: Lab) -> None:
    lab.put(job("load", params=YESTERDAY))
    lab.put(job("night", workflow=steps(load={"job": "load"}, send={"needs": ["load"]}), schedule=daily(2)))
    lab.hand("load", "02-01")

    assert periods(plan(lab, "2027-02-01", "night")) == ["2027-02-01"]
    fill(lab, "2027-02-01", "night")

    assert (len(lab.did("load")), len(lab.did("send"))) == (1, 1)


@pytest.mark.parametrize(
    ("job_id", "days", "why"),
    [
        ("pay", "2027-02-30", "is not a valid range"),
        ("pay", "2027-02-01..", "is not a valid range"),
        ("pay", "2027-02..2027-01", "swap them"),
        ("pay", "2027-02-01T05:00Z", "does not work on single hours"),
        ("pay", "1990-01..2027-01", "at most 5,000"),
        ("clicks", "2026-01..2026-12", "at most 5,000"),
        ("sync", "2027-02", "does not work on days"),
    ],
)
def test_a_range_is_refused_with_its_cause(lab: Lab, job_id: str, days: str, why: str) -> None:
    lab.put(PAY, CLICKS, job("sync", schedule=HOURLY))
    with pytest.raises(InvalidJob, match=why):
        plan(lab, days, job_id)


def test_a_backfill_runs_during_a_pause_but_a_later_pause_stops_it(lab: Lab) -> None:
    lab.put(PAY)
    lab.system.pause_job("pay")
    lab.backfill("pay", "02-02T00", "02-04T12")
    lab.work()
    assert lab.did("pay") == ["02-01", "02-02", "02-03"]
    lab.system.resume_job("pay")
    lab.backfill("pay", "02-05T00", "02-06T12")
    lab.system.pause_job("pay")
    lab.work()
    assert lab.did("pay")[3:] == ["02-04"]
    assert list(lab.open()) == ["02-05"]


def test_a_removal_says_that_it_ends_the_backfill(lab: Lab) -> None:
    lab.put(PAY)
    preview = lab.system.cluster.jobs.preview_delete_job
    assert not preview("pay", admin=True)["endsPlannedWork"]
    lab.backfill("pay", "02-02T00", "02-04T12")

    warnings = job_stop_warnings("pay", preview("pay", admin=True), None)
    lab.system.remove_job("pay")
    lab.work()

    assert "this ends the backfill or repair of pay" in warnings[-1]
    assert lab.did("pay") == []


def test_a_job_is_not_renamed_while_work_waits_in_its_backfill(lab: Lab) -> None:
    lab.put(PAY)
    lab.backfill("pay", "02-02T00", "02-04T12")
    renamed = PAY | {"jobId": "payout", "formerly": "pay"}
    assert "waits in a backfill or repair" in lab.system.put_job(renamed)
    lab.work()
    lab.put(renamed)


def test_the_checker_finds_work_that_holds_back_its_followers_without_a_plan(lab: Lab) -> None:
    lab.put(PAY)
    start(lab, THREE_DAYS)
    assert lab.system.cluster.violations() == []
    lab.system.cluster.redis.sadd("work:pay:planned", "d1")
    assert [violation[:3] for violation in lab.system.cluster.violations()] == ["I60"]
    lab.system.cluster.redis.srem("work:pay:planned", "d1")

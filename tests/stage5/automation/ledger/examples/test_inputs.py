"""A follower does each period once, when all its inputs are done, and is never green over a newer input."""

import json

import pytest

from stage5_ops.automation.open_work.operations import StoreOpenWork
from stage5_ops.automation.repairs.backfills.operations import StoreBackfills
from tests.stage5.automation.jobs.flows.stepped import ANN
from tests.stage5.automation.ledger.examples.lab import HOURLY, TODAY, YESTERDAY, Lab, daily, job, steps
from tests.stage5.automation.ledger.setups import Document

pytestmark = pytest.mark.long

DAY = {"day": {"type": "date"}}
REGION = {"region": {"default": "eu"}}
ORDERS = job("orders", params=YESTERDAY, schedule=daily(2))
PAYMENTS = job("payments", params=YESTERDAY, schedule=daily(5))
REVENUE = job("revenue", params=DAY, after=["orders", "payments"])
REPORT = job("report", params=DAY, after="orders")
MONTHLY = job("monthly", params={"month": {"type": "month"}}, after="orders")
CLICKS = job("clicks", params={"hour": {"type": "hour", "default": "last-hour"}}, schedule=HOURLY)


def waits(lab: Lab, job_id: str) -> list[str]:
    rule = StoreOpenWork.on(lab.system.cluster.service).repair_rule(job_id)
    assert rule
    return [" ".join([work["period"], *map(str, work["waitsFor"].values())]) for work in rule.get("waiting", ())]


def test_a_day_starts_when_both_inputs_have_done_it(lab: Lab) -> None:
    lab.put(ORDERS, PAYMENTS, REVENUE)
    lab.until("03-02T04")
    assert (lab.did("revenue"), lab.open("revenue")) == ([], {})
    assert waits(lab, "revenue") == ["2027-03-01 payments 2027-03-01 later"]
    lab.until("03-03T06")
    assert lab.did("revenue") == ["03-01", "03-02"]
    lab.system.check_store()


def test_an_input_that_arrives_three_days_late_is_joined_with_its_own_day(lab: Lab) -> None:
    lab.put(ORDERS | {"params": {"day": {"type": "date", "default": "today-3"}}}, PAYMENTS, REVENUE)
    lab.until("03-04T06")
    assert lab.did("orders") == ["02-27", "02-28", "03-01"]
    assert lab.did("revenue") == ["03-01"]
    assert lab.open("revenue") == {"02-27": "not-started", "02-28": "not-started"}


def test_a_failed_input_holds_the_day_back_until_it_is_repaired(lab: Lab) -> None:
    lab.put(ORDERS, PAYMENTS, REVENUE)
    lab.until("03-02T06", broken="payments")
    (cell,) = lab.system.day_work("revenue", "2027-03-01")
    assert (cell["state"], cell["reason"], cell["waitsFor"]) == ("open", "leader", "payments")
    assert lab.start("revenue", "03-01") == "input"
    lab.repair()
    assert (lab.did("revenue"), lab.open("revenue"), lab.cell("revenue", "03-01")) == (["03-01"], {}, ["done"])


def test_a_manual_start_without_an_input_has_to_insist(lab: Lab) -> None:
    lab.put(ORDERS, PAYMENTS, REVENUE)
    lab.hand("orders", "02-10")
    assert lab.hand("revenue", "02-10") == "input"
    assert lab.hand("revenue", "02-10", again=True) == "started"


def test_a_follower_says_what_it_waits_for_if_all_inputs_have_failed(lab: Lab) -> None:
    lab.put(ORDERS, REPORT)
    lab.until("03-02T03", broken="orders")
    assert waits(lab, "report") == ["2027-03-01 orders 2027-03-01 open"]


def test_a_day_is_not_started_without_any_work_of_one_input(lab: Lab) -> None:
    lab.put(ORDERS, PAYMENTS, REVENUE)
    lab.until("03-02T06", broken="payments")
    assert lab.close("payments", "03-01")
    lab.work()
    assert (lab.did("revenue"), lab.open("revenue")) == ([], {"03-01": "not-started"})
    lab.repair("not-started")
    assert lab.did("revenue") == ["03-01"]


def test_inputs_that_end_together_start_one_run(lab: Lab) -> None:
    lab.put(ORDERS, PAYMENTS, REVENUE)
    for leader in ("orders", "payments"):
        lab.start(leader, "02-10")
    for task_id in lab.system.let_services_work():
        lab.end(task_id)
    lab.work()
    assert lab.did("revenue") == ["02-10"]


def test_a_redone_input_runs_the_day_again(lab: Lab) -> None:
    lab.put(ORDERS, PAYMENTS, REVENUE)
    lab.until("03-02T06")
    lab.hand("orders", "03-01", again=True)
    assert (lab.did("revenue"), lab.cell("revenue", "03-01")) == (["03-01", "03-01"], ["done"])


def test_an_input_that_is_redone_during_the_run_of_its_follower_starts_another(lab: Lab) -> None:
    lab.put(ORDERS, REPORT)
    lab.start("orders", "02-10")
    lab.end(lab.system.let_services_work()[0])
    report, attempt = lab.begin()
    lab.start("orders", "02-10", again=True)
    lab.end(lab.system.let_services_work()[0])
    assert lab.system.let_services_work() == []
    lab.system.succeed(report, attempt)
    assert lab.cell("report", "02-10") != ["done"]
    lab.work()
    assert (lab.did("report"), lab.cell("report", "02-10")) == (["02-10"], ["done"])


def test_with_once_a_redone_input_only_outdates_the_day(lab: Lab) -> None:
    lab.put(ORDERS, REPORT | {"once": ["day"]})
    lab.until("03-02T03")
    lab.hand("orders", "03-01", again=True)
    assert (lab.did("report"), lab.open("report")) == (["03-01"], {"03-01": "outdated"})
    assert lab.start("report", "03-01") == "done"
    lab.repair()
    assert lab.did("report") == ["03-01"]
    assert lab.close("report", "03-01")
    assert lab.open("report") == {}


def test_an_input_that_is_redone_without_followers_leaves_the_day_outdated(lab: Lab) -> None:
    lab.put(ORDERS, REPORT)
    lab.until("03-02T03")
    lab.system.run("orders", {"day": "2027-03-01"}, "redo", again=True, followers=False)
    lab.work()
    assert (lab.did("report"), lab.open("report")) == (["03-01"], {"03-01": "outdated"})
    assert lab.hand("report", "03-01") == "started"
    assert lab.cell("report", "03-01") == ["done"]


def test_the_checker_finds_a_day_that_is_green_over_a_newer_input(lab: Lab) -> None:
    lab.put(ORDERS, REPORT)
    lab.until("03-02T03")
    lab.hand("orders", "03-01", again=True)
    assert lab.system.cluster.violations() == []
    redis = lab.system.cluster.redis
    ((work_id, text),) = redis.hgetall("work:report:records").items()
    redis.hset("work:report:records", work_id, json.dumps(json.loads(text) | {"usedInputs": 1}))
    assert [violation[:3] for violation in lab.system.cluster.violations()] == ["I59"]


@pytest.mark.parametrize(("params", "day"), [(YESTERDAY, "01-10"), (TODAY, "01-11"), (DAY, "01-10")])
def test_a_follower_counts_its_own_word_from_the_day_of_its_leader(lab: Lab, params: Document, day: str) -> None:
    lab.put(ORDERS, REPORT | {"params": params})
    lab.hand("orders", "01-10")
    assert lab.did("report") == [day]


def test_the_steps_of_a_follower_count_from_the_day_of_its_leader(lab: Lab) -> None:
    night = job("night", after="orders", workflow=steps(wages={"job": "wages"}))
    lab.put(ORDERS, job("wages", params=YESTERDAY), night)
    lab.hand("orders", "01-10")
    assert lab.did("wages") == ["01-10"]


def test_a_follower_without_a_region_waits_for_all_regions(lab: Lab) -> None:
    lab.put(ORDERS | {"params": YESTERDAY | REGION})
    lab.schedule("orders-us", daily(8, job="orders", params={"region": "us"}))
    per_region = job("mail", params=DAY | REGION, after={"job": "orders", "params": {"region": {"from": "region"}}})
    lab.put(REPORT, per_region)
    lab.until("03-02T03")
    assert (lab.did("mail"), lab.did("report")) == (["03-01"], [])
    lab.until("03-02T09")
    assert (lab.did("mail"), lab.did("report")) == (["03-01", "03-01 us"], ["03-01"])


def test_a_month_starts_when_its_last_day_is_done_or_closed(lab: Lab) -> None:
    lab.put(ORDERS, MONTHLY)
    for day in range(1, 28):
        lab.hand("orders", f"02-{day:02}")
    assert lab.did("monthly") == []
    assert waits(lab, "monthly") == ["2027-02 orders 2027-02-28 not-started"]
    assert lab.close("orders", "02-28")
    lab.work()
    assert lab.did("monthly") == ["02"]
    assert lab.cell("monthly", "02-20") == ["done"]


def done_february(lab: Lab) -> None:
    lab.put(ORDERS, REPORT, MONTHLY | {"after": "report"})
    lab.backfill("orders", "02-02T00", "03-01T03")
    lab.work()
    assert lab.did("monthly") == ["02"]


def recompute(lab: Lab, days: str, *, followers: bool = True) -> None:
    backfills = StoreBackfills.on(lab.system.cluster.service)
    plan = backfills.plan_job_backfill("orders", days, again=True, followers=followers)
    assert plan
    backfills.backfill_job("orders", days, plan["planId"], ANN, again=True, followers=followers)


def test_a_recomputed_week_runs_its_month_once_through_two_followers(lab: Lab) -> None:
    done_february(lab)
    recompute(lab, "2027-02-08..2027-02-14")
    lab.work()
    assert lab.log[-2:] == ["report 02-14", "monthly 02"]
    assert lab.did("monthly") == ["02", "02"]


def test_a_failed_repeat_holds_back_the_follower_of_its_follower(lab: Lab) -> None:
    done_february(lab)
    lab.hand("orders", "02-08", again=True, broken="orders")
    lab.hand("orders", "02-09", again=True)
    assert lab.did("monthly") == ["02"]
    lab.repair()
    assert lab.did("monthly") == ["02", "02"]


def test_no_month_is_green_over_an_outdated_day(lab: Lab) -> None:
    done_february(lab)
    recompute(lab, "2027-02-08", followers=False)
    lab.work()
    assert (lab.open("report"), lab.cell("monthly", "02-08")) == ({"02-08": "outdated"}, ["open"])
    lab.repair("outdated")
    assert (lab.did("monthly"), lab.cell("monthly", "02-08")) == (["02", "02"], ["done"])
    lab.system.check_store()


def test_a_plan_promises_no_follower_that_once_holds_back(lab: Lab) -> None:
    lab.put(ORDERS, REPORT | {"once": ["day"]}, MONTHLY)
    lab.until("03-02T03")
    backfills = StoreBackfills.on(lab.system.cluster.service)
    plan = backfills.plan_job_backfill("orders", "2027-03-01", again=True)
    assert plan
    assert plan["followers"] == ["monthly"]
    assert "report has `once`" in plan["runs"][0]["notes"][0]
    of_month = backfills.plan_job_backfill("monthly", "2027-02-05..2027-02-06")
    assert of_month
    assert [work["period"] for work in of_month["leftOut"]] == ["2027-02"]


def test_no_repair_makes_a_month_from_some_of_its_days(lab: Lab) -> None:
    lab.put(ORDERS, MONTHLY)
    lab.backfill("orders", "02-02T00", "02-04T23")
    lab.work()
    assert lab.open("monthly") == {"02": "not-started"}
    lab.repair("not-started")
    assert lab.did("monthly") == []
    assert "its input orders 2027-02-04 is not done" in lab.system.left_out_by_repair(["not-started"])[0]


def test_a_month_that_has_not_ended_is_not_listed(lab: Lab) -> None:
    lab.put(ORDERS, MONTHLY)
    lab.until("03-04T03")
    assert lab.open("monthly") == {}
    assert waits(lab, "monthly") == ["2027-03 orders 2027-03-04 later"]


def test_a_day_that_nobody_owes_does_not_make_its_month_open_early(lab: Lab) -> None:
    lab.jump("03-03T12")
    lab.put(ORDERS, PAYMENTS, REVENUE, MONTHLY | {"after": "revenue"})
    lab.hand("orders", "03-01")
    lab.until("03-04T06")
    assert (lab.did("revenue"), lab.open("monthly")) == (["03-03"], {})


@pytest.mark.parametrize(("begin", "day", "hours"), [("03-27T22", "03-28", 23), ("10-30T21", "10-31", 25)])
def test_a_day_waits_for_its_23_or_25_hours(lab: Lab, begin: str, day: str, hours: int) -> None:
    lab.jump(begin)
    lab.put(CLICKS | {"schedule": HOURLY | {"timezone": "Europe/Berlin"}}, REPORT | {"after": "clicks"})
    lab.until(f"{day}T21")
    assert lab.did("report") == []
    lab.until(f"{day}T23")
    assert lab.did("report") == [day]
    assert lab.cell("clicks", day) == ["done"] * hours


def test_an_hour_that_has_succeeded_can_be_recomputed(lab: Lab) -> None:
    lab.put(CLICKS)
    lab.until("03-01T14")
    assert lab.hand("clicks", hour="2027-03-01T12:00Z") == "done"
    assert lab.hand("clicks", hour="2027-03-01T12:00Z", again=True) == "started"
    assert lab.did("clicks") == ["03-01T12", "03-01T13", "03-01T12"]


def test_hours_and_months_that_a_pause_leaves_out_are_listed(lab: Lab) -> None:
    invoices = job("invoices", params={"month": {"type": "month", "default": "last-month"}})
    lab.jump("03-31T22")
    lab.put(CLICKS, invoices | {"schedule": {"cron": "0 0 1 * *", "timezone": "UTC"}})
    for job_id in ("clicks", "invoices"):
        lab.system.pause_job(job_id)
    lab.until("04-01T00")
    assert lab.open("clicks") == {"03-31T22": "paused", "03-31T23": "paused"}
    assert lab.open("invoices") == {"03": "paused"}
    for job_id in ("clicks", "invoices"):
        lab.system.resume_job(job_id)
    lab.repair()
    assert (lab.did("clicks"), lab.did("invoices")) == (["03-31T22", "03-31T23"], ["03"])


def test_a_waiting_day_survives_the_renaming_of_its_job_and_of_an_input(lab: Lab) -> None:
    lab.put(ORDERS, PAYMENTS, REVENUE)
    lab.until("03-02T03")
    lab.put(REVENUE | {"jobId": "sales", "formerly": "revenue"})
    lab.until("03-02T06")
    assert (lab.did("revenue"), lab.open("sales")) == (["03-01"], {})


def test_a_restore_doubts_the_day_but_not_the_month_that_has_not_ended(lab: Lab) -> None:
    lab.put(ORDERS, PAYMENTS, REVENUE | {"once": ["day"]}, MONTHLY | {"once": ["month"]})
    lab.until("03-02T03")
    lab.system.back_up()
    lab.until("03-03T03")
    lab.system.restore()
    # The payments of 2 March are not due yet.
    assert lab.open("revenue") == {"03-01": "unknown"}
    assert lab.open("monthly") == {}
    lab.hand("payments", "03-01", again=True)
    assert lab.did("revenue") == ["03-01"]


@pytest.mark.parametrize(
    ("follower", "problem"),
    [
        (REVENUE | {"params": {}}, "revenue has no period"),
        (REVENUE | {"after": ["orders", "backup"]}, "the runs of backup have no period"),
        (REPORT | {"after": "backup"}, "the runs of backup have no period"),
        (REPORT | {"params": {"hour": {"type": "hour"}}}, "longer than `hour`"),
        (REVENUE | {"after": {"job": ["orders", "payments"], "when": "always"}}, "several inputs"),
        (REVENUE | {"after": ["orders", "nobody"]}, "nobody"),
        (REVENUE | {"after": []}, "after: [orders, payments]"),
        (job("both", params=TODAY | {"month": {"type": "month", "default": "last-month"}}), "only one period"),
        (ORDERS | {"repair": "last"}, "the runs of orders have no period"),
    ],
)
def test_a_definition_that_can_get_no_period_is_refused(lab: Lab, follower: Document, problem: str) -> None:
    lab.put(ORDERS, PAYMENTS, REPORT, job("backup", schedule=daily(3)))
    assert problem in lab.system.put_job(follower)


def test_the_advised_parameters_give_both_jobs_a_period(lab: Lab) -> None:
    backup = job("backup", schedule=daily(3))
    check = job("check", after=["orders", "backup"])
    lab.put(ORDERS, backup)
    assert "`day: {type: date}`" in lab.system.put_job(check)
    assert "`day: {type: date, default: yesterday}`" in lab.system.put_job(check | {"params": DAY})
    lab.put(backup | {"params": YESTERDAY}, check | {"params": DAY})
    lab.until("03-02T04")
    assert lab.did("check") == ["03-01"]


@pytest.mark.parametrize(("fields", "reason", "runs"), [({}, "paused", 2), ({"once": ["day"]}, "outdated", 1)])
def test_a_day_whose_input_is_redone_during_a_pause_is_caught_up_unless_it_is_done_only_once(
    lab: Lab, fields: Document, reason: str, runs: int
) -> None:
    lab.put(ORDERS, REPORT | fields)
    lab.until("03-02T03")
    lab.system.pause_job("report")
    lab.hand("orders", "03-01", again=True)
    assert lab.open("report") == {"03-01": reason}
    lab.system.check_store()
    lab.system.resume_job("report")
    lab.repair()
    assert lab.did("report") == ["03-01"] * runs
    lab.system.check_store()

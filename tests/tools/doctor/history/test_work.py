"""The history checker finds work that was lost, done twice or recorded wrongly: I52, and I54 to I58."""

import json
from typing import Any

import pytest
from redis import Redis

from common.domain.result import Reason, failure
from stage5_ops.automation.open_work.operations import StoreOpenWork
from tests.stage5.automation.gaps.payouts import PARAMS, Payouts
from tests.stage5.automation.jobs.flows.stepped import ANN, workflow
from tests.stage5.automation.jobs.random_runs.cluster import SERVER

DAY = "2027-03-01"
ONCE = ["day", "region"]
RECORDS = "work:pay:records"
both_modes = pytest.mark.parametrize("mode", [{}, {"once": ONCE}], ids=["all", "once"])


@pytest.fixture
def payouts(redis: Redis) -> Payouts:
    return Payouts(redis)


def define(payouts: Payouts, **fields: Any) -> None:
    """The job gets a schedule, because without `once` a job that only people start may be repeated."""
    payouts.define(**fields)
    payouts.schedule("eu")


def broken_rules(payouts: Payouts) -> list[str]:
    return [violation.split()[0] for violation in payouts.violations()]


def only_record(payouts: Payouts) -> dict[str, Any]:
    (text,) = payouts.redis.hvals(RECORDS)
    return dict(json.loads(text))


def change_record(payouts: Payouts, **fields: Any) -> None:
    """Write the record as a wrong script would, with the right lists."""
    record = only_record(payouts)
    changed = record | fields
    forget(payouts, record)
    payouts.redis.hset(RECORDS, record["id"], json.dumps(changed))
    payouts.redis.zadd("work:pay:periods", {record["id"]: record["position"]})
    payouts.redis.zadd(f"work:pay:list:{changed['list']}", {record["id"]: 0})
    if changed["list"] != "settled":
        payouts.redis.zadd(f"works:listed:{changed['list']}", {"pay": 0})


def forget(payouts: Payouts, record: dict[str, Any]) -> None:
    payouts.redis.hdel(RECORDS, record["id"])
    payouts.redis.zrem("work:pay:periods", record["id"])
    payouts.redis.zrem(f"work:pay:list:{record['list']}", record["id"])
    if not payouts.redis.exists(f"work:pay:list:{record['list']}"):
        payouts.redis.zrem(f"works:listed:{record['list']}", "pay")


def start(payouts: Payouts, run_id: str, *, again: bool = False) -> None:
    if again:
        StoreOpenWork.on(payouts.service).allow_again("pay", only_record(payouts)["id"], ANN)
    payouts.start_run("pay", run_id, day="2027-02-01")


def pay_by_hand(payouts: Payouts, run_id: str, *, again: bool = False, exit_code: int = 0) -> None:
    start(payouts, run_id, again=again)
    payouts.pay(exit_code)


def interrupt(payouts: Payouts, run_id: str) -> None:
    start(payouts, run_id)
    payouts.backend.ends(payouts.backend.run(run_id, SERVER), failure(Reason.TIMEOUT, "timed out"))


@pytest.mark.parametrize("work", [{"task": {"content": "./pay"}}, {"workflow": workflow({"a": {}})}], ids=str)
@pytest.mark.parametrize("repair", ["all", "last"])
def test_the_work_of_a_failed_scheduled_run_must_be_open_or_closed(payouts: Payouts, work: Any, repair: str) -> None:
    payouts.put_job({"jobId": "pay", "params": PARAMS, "repair": repair, **work})
    payouts.schedule("eu")
    payouts.night(exit_code=1)
    assert not payouts.violations()
    StoreOpenWork.on(payouts.service).close_work("pay", None, "paid by hand", ANN)
    assert not payouts.violations()

    change_record(payouts, state="failed", owed=False)

    assert broken_rules(payouts) == ["I52"]


def test_a_paused_day_must_have_a_record_although_the_other_region_was_paid(payouts: Payouts) -> None:
    define(payouts)
    payouts.schedule("us", paused=True)
    payouts.night()
    assert not payouts.violations(), "a task-manager still has to record it"
    assert payouts.listed() == ["us 03-01 schedule-paused"]
    assert not payouts.violations()

    forget(payouts, json.loads(str(payouts.redis.hget(RECORDS, payouts.open_work()[0]["workId"]))))

    assert payouts.violations() == [f"I54 schedule us: the work of {DAY} has no record"]


def test_each_time_must_have_a_record_if_each_is_work_of_its_own(payouts: Payouts) -> None:
    payouts.define(params={"region": {}}, repair="all")
    payouts.schedule("eu", "30 * * * *", paused=True)
    payouts.pass_hours(1)
    assert len(payouts.open_work()) == 1
    assert not payouts.violations()

    forget(payouts, only_record(payouts))

    assert payouts.violations() == [f"I54 schedule eu: the work of {DAY}T12:30:00Z has no record"]


@pytest.mark.parametrize(
    ("period", "word", "cron", "hours", "label"),
    [("hour", "last-hour", "30 * * * *", 1, f"{DAY}T11:00Z"), ("month", "last-month", "0 2 2 * *", 24, "2027-02")],
)
def test_each_hour_or_month_must_have_a_record(
    payouts: Payouts, *, period: str, word: str, cron: str, hours: int, label: str
) -> None:
    payouts.define(params={"region": {}, period: {"type": period, "default": word}})
    payouts.schedule("eu", cron, paused=True)
    payouts.pass_hours(hours)
    assert len(payouts.open_work()) == 1
    assert not payouts.violations()

    forget(payouts, only_record(payouts))

    assert payouts.violations() == [f"I54 schedule eu: the work of {label} has no record"]


@both_modes
def test_a_second_run_of_done_work_needs_somebody_who_insists(payouts: Payouts, mode: Any) -> None:
    define(payouts, **mode)
    pay_by_hand(payouts, "first")
    pay_by_hand(payouts, "second", again=True)
    assert not payouts.violations()

    payouts.redis.hdel("task:second", "again")

    assert payouts.violations() == ["I55 it began although first had done its work, and nobody has insisted"]


@both_modes
def test_two_runs_of_the_same_work_must_not_overlap(payouts: Payouts, mode: Any) -> None:
    define(payouts, **mode)
    start(payouts, "first")
    payouts.backend.run("first", SERVER)
    start(payouts, "second", again=True)
    payouts.redis.hdel("task:second", "again")
    assert not payouts.violations(), "it only waits in line"

    payouts.redis.copy("task:first:history", "task:second:history", replace=True)

    assert "I55 it ran beside first, which did the same work, and nobody has insisted" in payouts.violations()


@both_modes
def test_a_repeat_is_found_although_it_got_another_work_id(payouts: Payouts, mode: Any) -> None:
    define(payouts, **mode)
    pay_by_hand(payouts, "first")
    payouts.start_run("pay", "second", day="2027-02-01", region="us")
    payouts.pay()

    payouts.redis.hset("task:second", "jobParams", str(payouts.redis.hget("task:first", "jobParams")))

    assert "I55" in broken_rules(payouts)


def test_a_schedule_may_repeat_a_trial_and_its_own_earlier_time_of_the_day(payouts: Payouts) -> None:
    payouts.define()
    payouts.schedule("eu", "0 15,23 * * *")
    payouts.start_run("pay", "trial", day=DAY)
    payouts.pay()
    for hours in (4, 8):
        payouts.pass_hours(hours)
        payouts.pay()

    assert payouts.paid == ["eu 03-01"] * 3
    assert not payouts.violations()


@pytest.mark.parametrize("is_deleted", [False, True])
def test_a_failed_repeat_allows_a_further_run_also_after_it_was_deleted(payouts: Payouts, is_deleted: bool) -> None:
    define(payouts)
    pay_by_hand(payouts, "first")
    pay_by_hand(payouts, "failed", again=True, exit_code=1)
    pay_by_hand(payouts, "third")
    if is_deleted:
        payouts.redis.delete("task:failed", "task:failed:history")

    assert "I55" not in broken_rules(payouts)


def test_repeats_from_before_a_change_of_the_rule_do_not_count(payouts: Payouts) -> None:
    define(payouts, repair="last")
    pay_by_hand(payouts, "first")
    pay_by_hand(payouts, "second")
    pay_by_hand(payouts, "failed", exit_code=1)
    payouts.night()
    for fields in ({}, {"once": ONCE}, {"once": ["day"]}, {}):
        payouts.define(**fields)
        assert not payouts.violations()
        payouts.night()
        payouts.open_work()
        assert not payouts.violations()


def test_work_is_not_done_if_its_newest_run_has_failed(payouts: Payouts) -> None:
    define(payouts)
    pay_by_hand(payouts, "first")
    done = only_record(payouts)
    pay_by_hand(payouts, "second", again=True, exit_code=1)
    assert not payouts.violations()

    change_record(payouts, **done)

    assert payouts.violations() == [
        "I56 its work is recorded as done, but it is the newest run that began, and is FAILED"
    ]


def test_a_repeat_that_is_cancelled_while_it_waits_leaves_the_work_done(payouts: Payouts) -> None:
    define(payouts)
    pay_by_hand(payouts, "first")
    start(payouts, "second", again=True)
    payouts.cancel("second")

    assert only_record(payouts)["state"] == "done"
    assert not payouts.violations()


def test_the_success_of_another_day_does_not_count(payouts: Payouts) -> None:
    define(payouts)
    pay_by_hand(payouts, "first")

    payouts.redis.hset("task:first", "jobParams", json.dumps({"day": "2027-02-02", "region": "eu"}))

    assert "I56 its work is recorded as done, but for 2027-02-01, which is not its day" in payouts.violations()


def test_work_is_not_done_after_its_rollback_and_may_run_again(payouts: Payouts) -> None:
    define(payouts, once=ONCE)
    steps: dict[str, dict[str, Any]] = {
        "pay": {"job": "pay", "params": {"day": "2027-02-01"}},
        "mail": {"needs": ["pay"]},
        "refund": {"needs": ["pay", "mail"], "when": "failure", "undoes": ["pay"]},
    }
    payouts.submit(steps)
    payouts.finish("w.pay")
    done = only_record(payouts)
    payouts.finish("w.mail", ok=False)
    payouts.finish("w.refund")
    refunded = only_record(payouts)
    assert not payouts.violations()

    change_record(payouts, **done)
    assert payouts.violations() == ["I56 its work is recorded as done, but it was rolled back"]

    change_record(payouts, **refunded)
    pay_by_hand(payouts, "second")
    assert not payouts.violations()


def test_with_once_an_interrupted_run_must_leave_its_work_unknown(payouts: Payouts) -> None:
    define(payouts, once=ONCE)
    interrupt(payouts, "first")
    assert not payouts.violations()

    change_record(payouts, state="failed", list="failed")
    assert broken_rules(payouts) == ["I57"]

    pay_by_hand(payouts, "second")
    assert payouts.violations() == [
        "I55 it began although first was interrupted and may have done its work, and nobody has insisted"
    ]


def test_days_that_a_restore_makes_unknown_are_not_lost_and_may_be_chosen(payouts: Payouts) -> None:
    define(payouts, once=ONCE)
    payouts.night(exit_code=1)
    payouts.restore(hours_later=24)
    assert not payouts.violations()

    payouts.start_repair("unknown")
    payouts.let_repairs_work()

    assert payouts.paid == ["eu 03-01", "eu 03-02"]
    assert not payouts.violations()


@pytest.mark.parametrize(
    ("key", "problem"),
    [
        ("work:pay:list:failed", "the list failed lacks the record"),
        ("works:listed:failed", "works:listed:failed lacks it"),
        ("work:pay:periods", "the index of periods lacks the record"),
        ("works:unfinished", "works:unfinished lacks second, which is PENDING"),
        (RECORDS, "does not belong in the list failed"),
    ],
)
def test_the_lists_and_indexes_must_agree_with_the_records(payouts: Payouts, key: str, problem: str) -> None:
    define(payouts)
    payouts.night(exit_code=1)
    start(payouts, "second")
    assert not payouts.violations()

    payouts.redis.delete(key)

    assert any(found.startswith("I58 job pay: ") and problem in found for found in payouts.violations())


def test_a_run_that_has_ended_must_not_be_listed_as_unfinished(payouts: Payouts) -> None:
    define(payouts)
    pay_by_hand(payouts, "first")

    payouts.redis.zadd("works:unfinished", {f"pay {only_record(payouts)['id']} task:first": 0})

    assert payouts.violations() == ["I58 job pay: works:unfinished has first, which is SUCCESS"]

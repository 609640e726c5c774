"""The history checker finds lost days (I54), and work that was done twice in spite of `once` (I55)."""

from typing import Any

import pytest
from redis import Redis

from stage5_ops.automation.open_work.operations import StoreOpenWork
from tests.stage5.automation.gaps.payouts import Payouts
from tests.stage5.automation.jobs.flows.stepped import ANN

ONCE = ["day", "region"]


@pytest.fixture
def payouts(redis: Redis) -> Payouts:
    found = Payouts(redis)
    found.define()
    return found


def pause_one_of_two_regions_for_a_night(payouts: Payouts) -> None:
    payouts.schedule("eu")
    payouts.schedule("us")
    payouts.service.pause_schedule("us", ANN)
    payouts.night()
    payouts.service.resume_schedule("us", ANN)


def forget_listed_work(payouts: Payouts) -> None:
    (work,) = payouts.open_work()
    payouts.redis.hdel("work:pay", f"undone:{work['workId']}")


def pay_by_hand(payouts: Payouts, run_id: str, **params: Any) -> None:
    payouts.start_run("pay", run_id, day="2027-03-01", **params)
    payouts.pay()


def test_a_paused_day_must_be_listed_although_the_other_region_was_paid(payouts: Payouts) -> None:
    pause_one_of_two_regions_for_a_night(payouts)
    assert not payouts.violations(), "a task-manager still has to list it"
    assert payouts.listed() == ["us 03-01 schedule-paused"]
    assert not payouts.violations()

    forget_listed_work(payouts)

    assert payouts.violations() == ["I54 schedule us: the work of 2027-03-01 is not done, running, closed or listed"]


def test_days_from_before_an_upgrade_are_not_lost(payouts: Payouts) -> None:
    pause_one_of_two_regions_for_a_night(payouts)
    forget_listed_work(payouts)
    payouts.redis.hdel("schedule:us", "account", "accountBasis")
    assert not payouts.violations()

    payouts.night()

    assert not payouts.violations()


def test_days_that_a_restore_makes_unknown_are_not_lost_and_may_be_chosen(payouts: Payouts) -> None:
    payouts.define(once=ONCE)
    payouts.schedule("eu")
    payouts.night(exit_code=1)
    payouts.restore(hours_later=24)
    assert not payouts.violations()

    payouts.start_repair("unknown")
    payouts.let_repairs_work()

    assert payouts.paid == ["eu 03-01", "eu 03-02"]
    assert not payouts.violations()


def test_a_second_run_of_the_same_work_needs_a_person_who_insists(payouts: Payouts) -> None:
    payouts.define(once=ONCE)
    pay_by_hand(payouts, "first")
    pay_by_hand(payouts, "other", region="us")
    StoreOpenWork.on(payouts.service).allow_again("pay", str(payouts.redis.hget("task:first", "work")), ANN)
    pay_by_hand(payouts, "second")
    assert not payouts.violations()

    payouts.redis.hdel("task:second", "again")

    assert payouts.violations() == [
        "I55 first of the job pay does the same work in spite of `once`: day=2027-03-01 region=eu"
    ]


def test_failed_runs_and_those_from_before_once_do_not_count(payouts: Payouts) -> None:
    pay_by_hand(payouts, "first")
    pay_by_hand(payouts, "second")
    payouts.define(once=ONCE)
    payouts.start_run("pay", "failed", day="2027-03-01", region="us")
    payouts.pay(exit_code=1)
    pay_by_hand(payouts, "third", region="us")

    assert not payouts.violations()

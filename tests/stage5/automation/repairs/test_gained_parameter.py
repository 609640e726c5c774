"""After a job has gained a parameter, a repair runs a day only if its success was certainly other work."""

from typing import Any

import pytest
from redis import Redis

from common.features.schedules.schedule import Schedule
from stage5_ops.automation.repairs.operations import StoreRepairs
from stage5_ops.automation.repairs.services import Repairer
from tests.stage5.automation.open_work.nights import DAY, MONDAY, NIGHTLY, SAME_DAY, Nights

pytestmark = pytest.mark.long

BATCH = {"params": DAY | {"batch": {"default": "10"}}, "schedule": NIGHTLY | {"params": {"batch": "50"}}}
REGION = DAY | {"region": {"default": "eu"}}
LEFT_OUT: tuple[list[str], list[str]] = ([], ["unknown"])


@pytest.fixture
def nights(redis: Redis) -> Nights:
    return Nights(redis)


def planned(nights: Nights) -> tuple[list[str], list[str]]:
    """Return the jobs that a repair would run, and its reasons for leaving out the other work."""
    plan = StoreRepairs.on(nights.service).plan_repair()
    return [work["jobId"] for work in plan["runs"]], [
        work["reason"]["code"] for work in plan["leftOut"] + plan["notDone"]
    ]


def put_pay(nights: Nights, **fields: Any) -> None:
    nights.put_job({"jobId": "pay", "task": {"content": "./pay"}, **fields})


def gain_regions(nights: Nights) -> None:
    put_pay(nights, params=DAY)
    put_pay(nights, params=REGION)
    for region in ("eu", "us"):
        nights.service.put_schedule(region, Schedule.of(NIGHTLY | {"job": "pay", "params": {"region": region}}), "ann")


def test_a_day_that_the_earlier_file_has_done_is_left_out(nights: Nights) -> None:
    put_pay(nights, params=DAY, schedule=NIGHTLY)
    put_pay(nights, **BATCH)
    nights.fail("pay", MONDAY)
    put_pay(nights, params=DAY, schedule=NIGHTLY)
    run_id = nights.run("pay", day=MONDAY)
    put_pay(nights, **BATCH)
    repairs = StoreRepairs.on(nights.service)
    repairs.start_repair([work["key"] for work in repairs.plan_repair()["runs"]], False, "ann")
    Repairer(nights.store).step()
    assert nights.ready() == [run_id]
    nights.finish(run_id)
    Repairer(nights.store).step()
    assert nights.ready() == []
    assert planned(nights) == LEFT_OUT


def test_a_success_with_the_default_of_the_new_parameter_may_be_the_same_work(nights: Nights) -> None:
    put_pay(nights, params=DAY, schedule=NIGHTLY)
    put_pay(nights, **BATCH)
    nights.fail("pay", MONDAY)
    nights.finish(nights.run("pay", day=MONDAY))
    assert planned(nights) == LEFT_OUT


def test_a_schedule_for_other_days_does_not_make_it_other_work(nights: Nights) -> None:
    put_pay(nights, params=DAY, schedule=NIGHTLY)
    put_pay(nights, **BATCH)
    nights.service.put_schedule("yearly", Schedule.of(NIGHTLY | {"job": "pay", "cron": "0 3 1 1 *"}), "ann")
    nights.fail("pay", MONDAY)
    nights.finish(nights.run("pay", day=MONDAY))
    assert planned(nights) == LEFT_OUT


def test_a_success_without_a_region_may_have_done_all_regions(nights: Nights) -> None:
    put_pay(nights, params=DAY, schedule=NIGHTLY)
    nights.finish(nights.run("pay", day=MONDAY))
    gain_regions(nights)
    nights.fail("us", MONDAY)
    assert planned(nights) == LEFT_OUT


def test_a_manual_run_with_the_values_of_another_schedule_is_other_work(nights: Nights) -> None:
    gain_regions(nights)
    nights.fail("us", MONDAY)
    nights.finish(nights.run("pay", day=MONDAY, region="eu"))
    assert planned(nights) == (["pay"], [])


def test_once_says_that_another_region_is_other_work(nights: Nights) -> None:
    put_pay(nights, params=DAY, schedule=NIGHTLY)
    put_pay(nights, params=REGION, schedule=NIGHTLY | {"params": {"region": "us"}}, once=["day", "region"])
    nights.fail("pay", MONDAY)
    nights.finish(nights.run("pay", day=MONDAY, region="eu"))
    assert planned(nights) == (["pay"], [])


def test_the_follower_of_another_region_has_done_other_work(nights: Nights) -> None:
    gain_regions(nights)
    nights.follower("mail", "pay", SAME_DAY, params=DAY)
    nights.follower("mail", "pay", SAME_DAY | {"region": {"from": "region"}}, params=REGION)
    for region in ("eu", "us"):
        nights.finish(nights.fire(region, MONDAY))
        nights.finish(nights.follow(), ok=region == "eu")
    assert planned(nights) == (["mail"], [])

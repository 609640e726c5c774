"""All pages count missing runs in the same way."""

from redis import Redis

from stage5_ops.automation.open_work.console.operations import StoreWorkPages
from tests.stage5.automation.open_work.nights import DAY, MONDAY, TUESDAY, Nights
from tests.stage5.projects import runner_service


def test_work_counts_with_any_reason_and_a_runner_gets_only_its_jobs(redis: Redis) -> None:
    nights = Nights(redis)
    nights.nightly("pay", params=DAY)
    nights.nightly("sync")
    nights.fail("pay", MONDAY)
    nights.miss("pay", TUESDAY, TUESDAY)
    nights.fail("sync", MONDAY)
    assert len(nights.undone()) == 3
    assert StoreWorkPages.on(nights.service).missing_runs() == {"pay": 2, "sync": 1}
    runner = StoreWorkPages.on(runner_service(nights.service, "ann", ["pay"]))
    assert runner.missing_runs() == {"pay": 2}
    assert runner.causes_without_days() == {"groups": {}, "total": 0}

"""The history checker finds runs that a pause should have left out (I53)."""

import pytest
from redis import Redis

from stage2_zk.scheduler.scans.schedules import ScheduleScan
from stage5_ops.automation.pauses.operations import StorePauses
from tests.stage5.automation.jobs.flows.stepped import ANN
from tests.stage5.automation.jobs.random_runs.clock import HOUR, MovedClock
from tests.stage5.automation.jobs.random_runs.cluster import TERM
from tests.stage5.automation.open_work.nights import Nights


@pytest.mark.parametrize("paused", ["pay", "mail"])
def test_a_run_by_hand_passes_and_an_ignored_pause_does_not(redis: Redis, paused: str) -> None:
    clock = MovedClock(redis)
    nights = Nights(redis)
    nights.nightly("pay")
    nights.put_job({"jobId": "mail", "task": {"content": "./mail"}, "after": {"job": "pay"}})
    StorePauses.on(nights.service).pause_jobs([paused], "upgrade", ANN)
    nights.finish(nights.run(paused), ok=False)
    assert not nights.violations()

    redis.rename("pauses:periods", "hidden")
    clock.advance(3 * HOUR)
    ScheduleScan(nights.store, TERM, clock).step()
    nights.finish(nights.ready()[0])
    nights.finish(nights.follow())
    redis.rename("hidden", "pauses:periods")

    (violation,) = nights.violations()
    assert violation.startswith("I53 its schedule" if paused == "pay" else "I53 another run")


def test_a_schedule_that_ignores_its_own_pause_is_found(redis: Redis) -> None:
    clock = MovedClock(redis)
    nights = Nights(redis)
    nights.nightly("pay")
    nights.service.pause_schedule("pay", ANN, reason="bank holiday")

    redis.rename("pauses:periods", "hidden")
    clock.advance(3 * HOUR)
    ScheduleScan(nights.store, TERM, clock).step()
    nights.finish(nights.ready()[0])
    redis.rename("hidden", "pauses:periods")

    (violation,) = nights.violations()
    assert violation.startswith("I53 its schedule")

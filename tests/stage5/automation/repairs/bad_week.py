"""Two nightly jobs whose days fail or are missed, for tests of the plan's page."""

from typing import Any

import pytest
from redis import Redis

from common.features.schedules.schedule import Schedule
from stage5_ops.automation.jobs.flows.followers import Followers
from stage5_ops.automation.repairs.services import Repairer
from tests.stage5.automation.open_work.nights import DAY, MONDAY, TUESDAY, Nights
from tests.stage5.console.conftest import ConsoleBackend
from tests.stage5.console.sample_schedules import failed

WEDNESDAY = "2026-06-03"
DOWN = "Failed: Error: db1 is down"
DOUBTFUL = "May be done already: check each"


@pytest.fixture
def nights(redis: Redis, monkeypatch: pytest.MonkeyPatch) -> Nights:
    monkeypatch.setattr("stage5_ops.console.caching_service.FRESH", {})
    monkeypatch.setattr("stage5_ops.console.caching_service.WITHIN", 30)
    nights = Nights(redis)
    nights.nightly("pay", params=DAY)
    nights.nightly("report", params=DAY)
    return nights


@pytest.fixture
def backend(nights: Nights) -> ConsoleBackend:
    return nights.backend


def fail(nights: Nights, name: str, day: str, error: str = "Error: db1 is down") -> None:
    nights.backend.ends(nights.backend.run(nights.fire(name, day)), failed(2, error))


def miss(nights: Nights, name: str, first: str, last: str = "") -> None:
    nights.miss(name, first, last or first)
    nights.undone()


def repaired(nights: Nights) -> list[str]:
    """Let all repairs run to their end, and return what has run."""
    ran = []
    for _ in range(6):
        Repairer(nights.store).step()
        Followers(nights.store, "manager-1").step()
        for task in map(nights.store.get, nights.ready()):
            assert task
            assert task.job
            values = [str(value) for name, value in task.job.params.items() if name != "batch"]
            ran.append(" ".join([task.job.job_id, *values]))
        nights.finish_all()
    return sorted(ran)


@pytest.fixture
def bad_week(nights: Nights) -> None:
    fail(nights, "pay", MONDAY)
    fail(nights, "report", MONDAY)
    fail(nights, "report", TUESDAY, "Error: no such table")
    miss(nights, "pay", TUESDAY, WEDNESDAY)
    nights.store.cancel([nights.fire("report", WEDNESDAY)], "ann")


def two_regions(nights: Nights, **fields: Any) -> None:
    """Let the payout fail for both regions."""
    params = DAY | {"region": {"default": "eu"}, "batch": {"type": "integer", "default": 500}}
    nights.put_job({"jobId": "payout", "task": {"content": "./pay"}, "params": params, **fields})
    for region in ("eu", "us"):
        schedule = {"cron": "0 2 * * *", "job": "payout", "params": {"region": region}}
        nights.service.put_schedule(f"payout-{region}", Schedule.of(schedule), "ann")
        fail(nights, f"payout-{region}", MONDAY)

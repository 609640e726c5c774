from collections.abc import Iterator

import pytest
from redis import Redis

from common.features.schedules.timing import parse_time
from tests.stage5.automation.jobs.random_runs.clock import MovedClock
from tests.stage5.automation.open_work.days.june import NOW, June
from tests.support.store_invariants import assert_consistent


@pytest.fixture
def clock(redis: Redis) -> MovedClock:
    moved = MovedClock(redis)
    moved.advance(parse_time(NOW) - int(moved.time()))
    return moved


@pytest.fixture
def month(redis: Redis, clock: MovedClock) -> Iterator[June]:  # noqa: ARG001
    found = June(redis)
    yield found
    assert_consistent(redis, found.keys)

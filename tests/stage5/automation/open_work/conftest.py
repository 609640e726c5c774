from collections.abc import Iterator

import pytest
from redis import Redis

from tests.stage5.automation.open_work.nights import Nights
from tests.support.store_invariants import assert_consistent


@pytest.fixture
def nights(redis: Redis) -> Iterator[Nights]:
    found = Nights(redis)
    yield found
    assert_consistent(redis, found.keys)

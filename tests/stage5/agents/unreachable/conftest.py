import pytest
from redis import Redis

from common.store.keys import Keys
from tests.stage5.agents.unreachable.waiting import Outage


@pytest.fixture
def outage(redis: Redis) -> Outage:
    return Outage(redis, Keys())

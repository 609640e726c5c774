import pytest
from redis import Redis

from tests.stage5.automation.pauses.maintenance import Maintenance


@pytest.fixture
def ops(redis: Redis) -> Maintenance:
    return Maintenance(redis)

import pytest
from redis import Redis

from common.store.keys import Keys
from common.store.tasks import TaskStore


@pytest.fixture
def store(redis: Redis, keys: Keys) -> TaskStore:
    return TaskStore(redis, keys)

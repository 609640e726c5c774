"""A store on each kind of Redis, and helpers."""

from collections.abc import Iterator

import pytest
from redis import Redis

from common.store.keys import Keys
from common.store.leases import Leases
from common.store.tasks import TaskStore
from tests.support.store_invariants import assert_consistent
from tests.support.task_driver import TaskDriver


@pytest.fixture
def store(redis: Redis, keys: Keys) -> TaskStore:
    # The random delay after an error of the agent can be zero, and then the task does not wait.
    return TaskStore(redis, keys, jitter=lambda: 0.5)


@pytest.fixture
def driver(redis: Redis, store: TaskStore) -> Iterator[TaskDriver]:
    """Brings tasks into any status. After the test, the stored data must be consistent."""
    yield TaskDriver(store, Leases(redis, store.keys))
    assert_consistent(redis, store.keys)

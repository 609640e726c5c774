import pytest
from redis import Redis

from common.store.keys import Keys
from stage5_ops.history.archive.opening import Archive
from tests.stage5.history.archive.moving.world import World


@pytest.fixture
def unbound(redis: Redis, keys: Keys, local_archive: Archive) -> World:
    """A store that does not know of its archive yet."""
    return World(redis, keys, local_archive)


@pytest.fixture
def world(unbound: World) -> World:
    unbound.settle()
    return unbound

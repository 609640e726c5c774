"""Fixtures with the stores that release 0.25.0 writes for the stories of old_payouts.py."""

import os
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from redis import Redis

from tests.conftest import USUAL, BinaryOf, OwnRedis
from tests.stage5.automation.gaps.payouts import Payouts
from tests.support.migrations import migrate
from tests.support.servers import RedisProcess
from tests.upgrade import old_payouts
from tests.upgrade.old_payouts import LOOPBACK, STORIES
from tests.upgrade.releases import PREVIOUS, unpack

Load = Callable[[str], Payouts]


@pytest.fixture(scope="module")
def old_stores(binary_of: BinaryOf, tmp_path_factory: pytest.TempPathFactory) -> Iterator[RedisProcess]:
    folder = tmp_path_factory.mktemp("old-stores")
    server = RedisProcess(USUAL, binary_of(USUAL), folder, "--databases", str(len(STORIES)))
    server.start()
    try:
        source = unpack(PREVIOUS, folder, leave_out="docs")
        command = [sys.executable, "-c", Path(old_payouts.__file__).read_text(), str(server.port)]
        subprocess.run(command, cwd=source, env=os.environ | {"PYTHONPATH": str(source)}, check=True)
        yield server
    finally:
        server.kill()


@pytest.fixture
def old_store(old_stores: RedisProcess, own_redis: OwnRedis) -> Load:
    """Returns today's code on a copy of a story's store, which is not migrated yet."""
    server = own_redis()

    def load(story: str) -> Payouts:
        payouts = Payouts(server.client())
        payouts.redis.flushdb()
        with Redis(LOOPBACK, old_stores.port, list(STORIES).index(story)) as old:
            for key in old.scan_iter(count=1000):
                payouts.redis.restore(key, 0, old.dump(key))
        return payouts

    return load


@pytest.fixture
def upgraded(old_store: Load) -> Iterator[Load]:
    """Like `old_store`, but migrated. At the end of the test, the history checker must find nothing."""
    loaded = []

    def load(story: str) -> Payouts:
        loaded.append(old_store(story))
        migrate(loaded[0].store)
        return loaded[0]

    yield load
    assert not loaded[0].violations()

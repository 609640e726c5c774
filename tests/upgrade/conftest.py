"""Systems whose processes are of different releases."""

import os
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from tests.conftest import OwnRedis
from tests.stage5.roles import Roles, roles
from tests.support.needs import require
from tests.upgrade.releases import unpack

SourceOf = Callable[[str], Path]
SETTINGS = {"DTS_RPC_SECRET": "known to these processes alone", "DTS_API_DRAIN": "0", "DTS_SLOTS": "4"}


@pytest.fixture(scope="session")
def source_of(tmp_path_factory: pytest.TempPathFactory) -> SourceOf:
    """Returns the folder with an earlier release. All workers share it, so that Python compiles it once."""
    own = tmp_path_factory.getbasetemp()
    shared = own.parent if "PYTEST_XDIST_WORKER" in os.environ else own

    def find(release: str) -> Path:
        require("git history")
        if not (shared / release).exists():
            unpacked = unpack(release, tmp_path_factory.mktemp("release"))
            # Another worker may have been quicker.
            with suppress(OSError):
                unpacked.rename(shared / release)
        return shared / release

    return find


@pytest.fixture
def system(own_redis: OwnRedis, tmp_path: Path) -> Iterator[Roles]:
    """Starts processes of stage 5 on a Redis of their own."""
    with roles(tmp_path, SETTINGS | {"DTS_REDIS_URL": own_redis().url}) as running:
        yield running

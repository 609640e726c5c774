"""Systems whose processes are of different releases."""

from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from tests.conftest import OwnRedis
from tests.stage5.roles import Roles, roles

SourceOf = Callable[[str], Path]
SETTINGS = {"DTS_RPC_SECRET": "known to these processes alone", "DTS_API_DRAIN": "0", "DTS_SLOTS": "4"}


@pytest.fixture
def system(own_redis: OwnRedis, tmp_path: Path) -> Iterator[Roles]:
    """Starts processes of stage 5 on a Redis of their own."""
    with roles(tmp_path, SETTINGS | {"DTS_REDIS_URL": own_redis().url}) as running:
        yield running

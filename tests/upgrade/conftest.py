"""Systems whose processes are of different releases."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.conftest import AddressOf, OwnRedis
from tests.stage5.roles import Roles, roles
from tests.support.shared_stage import stage_on_shared_servers

SourceOf = Callable[[str], Path]
SETTINGS = {"DTS_RPC_SECRET": "known to these processes alone", "DTS_API_DRAIN": "0", "DTS_SLOTS": "4"}


@pytest.fixture
def system(
    request: pytest.FixtureRequest, own_redis: OwnRedis, server_address: AddressOf, tmp_path: Path
) -> Iterator[Roles]:
    """Starts processes of stage 5 on a Redis of their own. A parameter can add ZooKeeper and Kafka."""
    with ExitStack() as stack:
        environ = SETTINGS | {"DTS_REDIS_URL": own_redis().url}
        if getattr(request, "param", "") == "ZooKeeper and Kafka":
            environ |= stack.enter_context(stage_on_shared_servers(server_address, "5")).borrowed
        yield stack.enter_context(roles(tmp_path, environ))

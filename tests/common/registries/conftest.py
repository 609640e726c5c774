"""Registries on real servers, and processes that are members and candidates."""

from collections.abc import Callable, Iterator

import pytest

from dts_tools.lab.cluster.cluster import Cluster
from tests.common.registries.member_processes import StartMember, member_processes
from tests.common.registries.registry_server import RegistryServer, of_zookeeper, registry_server
from tests.support.servers import USUAL, RedisProcess


@pytest.fixture
def in_zookeeper(zookeeper: Cluster) -> Iterator[RegistryServer]:
    with of_zookeeper(zookeeper.environment["DTS_ZOOKEEPER"]) as found:
        yield found


@pytest.fixture
def in_redis(redis_of: Callable[[str], RedisProcess]) -> Iterator[RegistryServer]:
    with registry_server(redis_url=redis_of(USUAL).url) as found:
        yield found


@pytest.fixture(params=[pytest.param("in_zookeeper", marks=pytest.mark.long), "in_redis"])
def backend(request: pytest.FixtureRequest) -> RegistryServer:
    found: RegistryServer = request.getfixturevalue(request.param)
    return found


@pytest.fixture
def start(backend: RegistryServer) -> Iterator[StartMember]:
    with member_processes(backend.settings) as starting:
        yield starting

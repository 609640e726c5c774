"""The built-in registries pass their contract."""

from collections.abc import Iterator

import pytest

from dts_tools.testing.contracts.registry import RegistryBackend, RegistryContract
from tests.common.contracts.marks import mark
from tests.common.contracts.registry_backends import FakeBackend, MemoryBackend, RedisBackend, ZooKeeperBackend
from tests.support.servers import USUAL


@mark(pytest.mark.long, "a_new_boot_stays", "calls_during_an_outage", "a_leader_stays")
@mark(pytest.mark.timed, "a_silent_member", "a_leader_stays", "a_disconnected_leader")
class TestRegistries(RegistryContract):
    @pytest.fixture(params=["memory", "fake", USUAL, pytest.param("zookeeper", marks=pytest.mark.long)])
    def backend(self, request: pytest.FixtureRequest) -> Iterator[RegistryBackend]:
        made = _place(request)
        with made.at_the_end:
            yield made


def _place(request: pytest.FixtureRequest) -> MemoryBackend | FakeBackend | RedisBackend | ZooKeeperBackend:
    match request.param:
        case "memory":
            return MemoryBackend()
        case "zookeeper":
            return ZooKeeperBackend(request.getfixturevalue("zookeeper").member("zookeeper").port)
        case kind:
            served = request.getfixturevalue("redis_of")(kind)
            return FakeBackend(served) if kind == "fake" else RedisBackend(served)

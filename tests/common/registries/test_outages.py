"""The registry's server is unavailable: at the start, briefly, for long or forever, with or without losing its data."""

import time
from collections.abc import Iterator
from contextlib import suppress
from typing import Protocol

import pytest

from common.contracts import Registry
from common.domain.errors import Unavailable
from common.registries.base.polling import RENEWALS_PER_SESSION
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.errors import WrongState
from dts_tools.lab.until import until
from dts_tools.testing.contracts.observers import ELECTION, GROUP, TermRecorder, WatchRecorder, boots
from tests.common.registries.registry_server import SESSION, RegistryServer, of_zookeeper, registry_server
from tests.common.registries.terms import led_one_after_the_other
from tests.conftest import OwnRedis, started
from tests.support.background import in_background
from tests.support.servers import RedisProcess

pytestmark = pytest.mark.long


class StoppableServer(Protocol):
    """A server that can be stopped, and its registry."""

    place: RegistryServer

    def freeze(self) -> None: ...
    def thaw(self) -> None: ...
    def kill(self) -> None: ...
    def start(self) -> None: ...


class StoppableZooKeeper:
    def __init__(self, backend: RegistryServer, cluster: Cluster) -> None:
        self.place, self._cluster = backend, cluster

    def freeze(self) -> None:
        self._cluster.fault("freeze", "zookeeper")

    def thaw(self) -> None:
        self._cluster.fault("thaw", "zookeeper")

    def kill(self) -> None:
        self._cluster.fault("kill", "zookeeper")

    def start(self) -> None:
        self._cluster.start("zookeeper")


class StoppableRedis:
    """After a restart, it has no data."""

    def __init__(self, backend: RegistryServer, server: RedisProcess) -> None:
        self.place = backend
        self.freeze, self.thaw, self.kill, self.start = server.freeze, server.thaw, server.kill, server.start


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    """A ZooKeeper that all tests of this file use and disturb, one after the other."""
    with started(("zookeeper",)) as cluster:
        yield cluster


@pytest.fixture(params=["zookeeper", "redis"])
def server(request: pytest.FixtureRequest, cluster: Cluster, own_redis: OwnRedis) -> Iterator[StoppableServer]:
    if request.param == "redis":
        redis = own_redis()
        with registry_server(redis_url=redis.url) as backend:
            yield StoppableRedis(backend, redis)
        return
    with of_zookeeper(cluster.environment["DTS_ZOOKEEPER"]) as backend:
        yield StoppableZooKeeper(backend, cluster)
        for cure in ("thaw", "start"):
            with suppress(WrongState):
                cluster.fault(cure, "zookeeper")


class Participants:
    """Two handles, each with a member and a candidate, and a watch."""

    def __init__(self, backend: RegistryServer, session: float = SESSION) -> None:
        self.registries = [backend.handle(session), backend.handle(session)]
        self.leading = [TermRecorder(), TermRecorder()]
        self.seen = WatchRecorder()
        self.registrations = [
            registry.register(GROUP, f"agent-{number}", {"boot": f"b{number}"})
            for number, registry in enumerate(self.registries)
        ]
        for number, (registry, leading) in enumerate(zip(self.registries, self.leading, strict=True)):
            registry.campaign(ELECTION, f"agent-{number}", leading)
        self.registries[0].watch(GROUP, self.seen)

    def is_there(self) -> bool:
        return (
            any(leading.leads for leading in self.leading)
            and bool(self.seen.told)
            and self.seen.told[-1] == {"agent-0": "b0", "agent-1": "b1"}
            and all(one.proved_until > time.monotonic() for one in self.registrations)
        )

    def proofs_end(self) -> float:
        """Return the monotonic time until which the last renewals prove that the members are registered."""
        return max(registration.proved_until for registration in self.registrations)

    def close(self) -> None:
        for registry in self.registries:
            registry.close()


def answers(registry: Registry) -> bool:
    try:
        return registry.members(GROUP) is not None
    except Unavailable:
        return False


def test_calls_before_the_server_runs_take_effect_when_it_starts(server: StoppableServer) -> None:
    server.kill()
    everything = in_background(lambda: Participants(server.place)).result(30)
    with pytest.raises(Unavailable):
        everything.registries[0].members(GROUP)
    assert not everything.seen.told
    server.start()
    until(everything.is_there)


def test_a_short_outage_removes_no_members(server: StoppableServer) -> None:
    # Even with a stall, the outage is shorter than this session.
    session = 24
    everything = Participants(server.place, session)
    until(everything.is_there)
    event_count = len(everything.seen.told)
    server.freeze()
    renewals_due = time.monotonic() + session / RENEWALS_PER_SESSION
    until(lambda: time.monotonic() > renewals_due + 1, what="the next renewals to be overdue")
    server.thaw()
    until(lambda: answers(everything.registries[1]) and everything.is_there())
    assert everything.seen.told[event_count:] == []
    everything.close()
    assert led_one_after_the_other(*everything.leading)


def test_after_a_long_outage_everything_is_restored_with_a_larger_epoch(server: StoppableServer) -> None:
    everything = Participants(server.place)
    until(everything.is_there)
    before = max(leading.epochs[-1] for leading in everything.leading if leading.terms)
    server.freeze()
    proofs_end = everything.proofs_end()
    until(lambda: not any(leading.leads for leading in everything.leading))
    until(lambda: everything.proofs_end() < time.monotonic())
    until(lambda: time.monotonic() > proofs_end + 1.5 * SESSION, what="the sessions to be long over")
    server.thaw()
    until(everything.is_there)
    assert max(leading.epochs[-1] for leading in everything.leading if leading.terms) > before
    everything.close()
    assert led_one_after_the_other(*everything.leading)


def test_after_a_restart_of_the_server_all_members_are_registered_again(server: StoppableServer) -> None:
    everything = Participants(server.place)
    until(everything.is_there)
    server.kill()
    until(lambda: everything.proofs_end() < time.monotonic(), what="the sessions to end")
    server.start()
    until(everything.is_there)
    everything.close()
    assert led_one_after_the_other(*everything.leading)


def test_closing_ends_even_if_the_server_never_returns(server: StoppableServer) -> None:
    everything = Participants(server.place)
    until(everything.is_there)
    server.kill()
    in_background(everything.close).result(30)
    assert not any(leading.now for leading in everything.leading)


def test_closing_ends_even_if_the_server_hangs(server: StoppableServer) -> None:
    everything = Participants(server.place)
    until(everything.is_there)
    server.freeze()
    in_background(everything.close).result(30)
    assert not any(leading.now for leading in everything.leading)


def test_a_registration_closed_during_an_outage_is_removed_when_the_server_returns(server: StoppableServer) -> None:
    registry, other, first, second = server.place.handle(), server.place.handle(), TermRecorder(), TermRecorder()
    registration = registry.register(GROUP, "agent-1", {"boot": "b1"})
    campaign = registry.campaign(ELECTION, "agent-1", first)
    until(lambda: first.leads and boots(other) == {"agent-1": "b1"})
    other.campaign(ELECTION, "agent-2", second)
    server.freeze()
    for opened in (campaign, registration):
        in_background(opened.close).result(30)
    server.thaw()
    # The handle stays open, and so does its session.
    until(lambda: second.leads and boots(other) == {})
    assert led_one_after_the_other(first)
    assert not first.now


def test_a_disconnected_watch_misses_no_change(server: StoppableServer) -> None:
    everything = Participants(server.place)
    until(everything.is_there)
    server.freeze()
    until(lambda: not answers(everything.registries[0]))
    everything.registrations[1].close()
    later = server.place.handle()
    later.register(GROUP, "agent-2", {"boot": "b2"})
    server.thaw()
    until(lambda: everything.seen.told[-1] == {"agent-0": "b0", "agent-2": "b2"})

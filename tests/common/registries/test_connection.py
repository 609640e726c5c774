"""Connecting to ZooKeeper: slow connections are awaited, and failed ones started again."""

import math
import socket
import threading

import pytest

from common.domain.errors import Unavailable
from common.registries.zookeeper.connection import _Connection
from common.registries.zookeeper.registry import ZooKeeperRegistry
from dts_tools.lab.until import until
from dts_tools.testing.contracts.observers import GROUP, boots
from tests.common.registries.registry_server import RegistryServer


@pytest.mark.long
def test_a_request_before_the_connection_waits_for_it(
    in_zookeeper: RegistryServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    begin, loop = threading.Event(), _Connection.zk_loop

    def late(connection: _Connection) -> None:
        begin.wait(30)
        loop(connection)

    monkeypatch.setattr(_Connection, "zk_loop", late)
    registry = in_zookeeper.handle()
    with pytest.raises(Unavailable):
        registry.members(GROUP)
    begin.set()
    until(lambda: boots(registry) == {})


def test_a_failed_connection_is_started_again(in_zookeeper: RegistryServer, monkeypatch: pytest.MonkeyPatch) -> None:
    gave_up, loop = threading.Event(), _Connection.zk_loop

    def at_first_not(connection: _Connection) -> None:
        if gave_up.is_set():
            loop(connection)
        gave_up.set()

    monkeypatch.setattr(_Connection, "zk_loop", at_first_not)
    registry = in_zookeeper.handle()
    assert gave_up.wait(30)
    until(lambda: boots(registry) == {})


@pytest.mark.long
def test_a_server_that_only_lags_keeps_the_session_and_the_epoch(
    in_zookeeper: RegistryServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    registry = in_zookeeper.handle()
    assert isinstance(registry, ZooKeeperRegistry)
    link = registry._link
    session = link.session(timeout=30)
    link.create("/scheduler/election/first-", b"first", sequence=True)
    leader = registry.leader("scheduler")
    assert leader

    link.zk.last_zxid += 10**9
    link.zk._connection._socket.shutdown(socket.SHUT_RDWR)
    until(lambda: link.zk.connect_error, what="the server to refuse a client that is ahead")
    monkeypatch.setattr(link.zk._connection, "_last_received_at", -math.inf)

    assert link.session(timeout=30) == session
    registry.raise_epochs("scheduler", above=leader[1])
    assert registry.leader("scheduler") == leader

"""The server ends the session of a live process."""

import threading
from typing import Any

import pytest
from kazoo.client import KazooClient

from common.registries.zookeeper.registry import ZooKeeperRegistry
from dts_tools.lab.until import until
from dts_tools.testing.contracts.observers import ELECTION, GROUP, TermRecorder, WatchRecorder, boots
from tests.common.registries.registry_server import RegistryServer
from tests.common.registries.terms import led_one_after_the_other


def expire(registry: ZooKeeperRegistry, hosts: str) -> None:
    """Take over the session with another client, and close it. Returns when the registry has a new one."""
    zk, dropped, closed = registry._link.zk, threading.Event(), threading.Event()
    session, connect = until(lambda: zk.client_id), zk._connection._connect

    def later(*args: Any) -> Any:
        # Otherwise the registry may take its session back before that is closed.
        dropped.set()
        closed.wait(30)
        return connect(*args)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(zk._connection, "_connect", later)
        thief = KazooClient(hosts, client_id=session, timeout=30)
        thief.start(timeout=30)
        assert dropped.wait(30)
        thief.stop()
        thief.close()
        closed.set()
    until(lambda: zk.client_id not in (None, session))


def test_after_its_session_expired_a_member_registers_again_and_its_term_is_lost_before_another_leads(
    in_zookeeper: RegistryServer,
) -> None:
    hosts = in_zookeeper.settings["DTS_ZOOKEEPER"].partition("/")[0]
    registry, other, seen, everybody = (
        in_zookeeper.handle(),
        in_zookeeper.handle(),
        WatchRecorder(),
        [TermRecorder(), TermRecorder()],
    )
    assert isinstance(registry, ZooKeeperRegistry)
    registration = registry.register(GROUP, "agent-1", {"boot": "b1"})
    registry.campaign(ELECTION, "agent-1", everybody[0])
    until(lambda: everybody[0].leads and boots(other) == {"agent-1": "b1"})
    other.watch(GROUP, seen)
    other.campaign(ELECTION, "agent-2", everybody[1])
    for _ in range(3):
        expire(registry, hosts)
        proved = registration.proved_until
        until(lambda proved=proved: registration.proved_until > proved and boots(other) == {"agent-1": "b1"})  # type: ignore[misc]
    until(lambda: any(leading.leads for leading in everybody))
    until(lambda: seen.told[-1:] == [{"agent-1": "b1"}])
    assert everybody[0].terms[0].lost.is_set()
    registry.close()
    other.close()
    assert led_one_after_the_other(*everybody)
    assert len([epoch for leading in everybody for epoch in leading.epochs]) >= 2

"""A short form of `python -m tests.chaos --redundant`, and tests of its network and its verdict."""

import socket
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest
from click.testing import CliRunner

from tests.chaos.__main__ import chaos
from tests.chaos.faults import FaultKind
from tests.chaos.redundant.hosts import Host, latest_peer, on_router
from tests.chaos.redundant.links import MISLED, REFUSED, REPLIES, RESET, BrokenLink
from tests.chaos.redundant.members import Member
from tests.chaos.redundant.promises import Outage, long_pauses, long_refusals, needless_repeats, unnamed_causes
from tests.chaos.redundant.submitters import Refusal
from tests.chaos.redundant.work import Probe
from tests.support.networks import inside, new_network

pytestmark = pytest.mark.long

SILENCES = ("zookeeper frozen", "kafka cut off", "manager frozen", "sentinel cut off")
"""A failover of Redis is not among them: together with a stall of the machine, it would outlast the agents' leases."""
BROKEN_LINKS = ("leader loses every redis", "manager loses one kafka")
WRONG_ANSWERS = ("manager is refused by every redis", "leader is led to a replica")
BROKER_OUTAGE = Outage(FaultKind("kafka", "kill"), "kafka-1", begun=100, recovered=150)
AGENT_OUTAGE = Outage(FaultKind("agent", "freeze"), "agent-1", begun=200, recovered=250)
LINK_OUTAGE = Outage(FaultKind("agent", "loses every kafka"), "agent-1", begun=400, recovered=450, keeps_lease=True)
OUTAGES = (BROKER_OUTAGE, AGENT_OUTAGE, LINK_OUTAGE)


@pytest.mark.needs("root", "ip", "iptables", "redis-server", "redis-cli")
@pytest.mark.timed(alone=True)
@pytest.mark.timeout(900)
@pytest.mark.parametrize("faults", [SILENCES, BROKEN_LINKS + WRONG_ANSWERS], ids=["silences", "links"])
def test_work_goes_on_at_default_times_while_one_process_or_link_fails(tmp_path: Path, faults: Sequence[str]) -> None:
    words = ["--redundant", "--agents", "2", "--seed", "1", "--keep", str(tmp_path)]
    shown = CliRunner().invoke(chaos, [*words, *(f"--only={fault}" for fault in faults)], catch_exceptions=False)
    assert shown.exit_code == 0, shown.output
    assert f"pauses\t0 of {len(faults)}\t" in shown.stdout
    assert f"refusals\t0 of {len(faults)}\t" in shown.stdout
    assert "repeats\t0 of " in shown.stdout


@pytest.mark.needs("root", "ip", "iptables")
def test_a_host_that_is_cut_off_is_silent_and_keeps_its_connections() -> None:
    with on_router() as router, new_network() as first, new_network() as second:
        server = Host("10.0.1.1", first, router)
        client = Host("10.0.2.1", second, router)
        with inside(server.network):
            listener = socket.create_server((server.address, 80))
        with inside(client.network):
            caller = socket.create_connection((server.address, 80), timeout=60)
        with listener, caller, listener.accept()[0] as callee:
            assert latest_peer(client.network, 80) == server.address
            server.cut_off()
            for end in (caller, callee):
                end.sendall(b"x")
            for end in (caller, callee):
                end.settimeout(0.2)
                with pytest.raises(TimeoutError):
                    end.recv(1)
            server.reconnect()
            for end in (caller, callee):
                end.settimeout(60)
                assert end.recv(1) == b"x"


@pytest.mark.needs("root", "ip", "iptables")
def test_a_link_can_lose_only_the_replies() -> None:
    with on_router() as router, new_network() as first, new_network() as second:
        server = Member("server", "api", Host("10.0.1.1", first, router), Mock())
        client = Member("client", "agent", Host("10.0.2.1", second, router), Mock())
        with inside(first):
            listener = socket.create_server((server.host.address, 80))
        with inside(second):
            caller = socket.create_connection((server.host.address, 80), timeout=0.2)
        with listener, caller, listener.accept()[0] as callee:
            with BrokenLink([client], [server], 80, REPLIES).applied(router):
                caller.sendall(b"?")
                assert callee.recv(1) == b"?"
                callee.sendall(b"!")
                with pytest.raises(TimeoutError):
                    caller.recv(1)
            caller.settimeout(60)
            assert caller.recv(1) == b"!"


class SmallNetwork:
    """A client, and a master and a replica that listen on port 80."""

    def __init__(self, cleanup: ExitStack) -> None:
        self._cleanup = cleanup
        self.router = cleanup.enter_context(on_router())
        self.client, self.master, self.replica = (
            Member(address, "redis", Host(address, cleanup.enter_context(new_network()), self.router), Mock())
            for address in ("10.0.1.1", "10.0.2.1", "10.0.2.2")
        )
        self._listeners = {}
        for server in (self.master, self.replica):
            with inside(server.host.network):
                self._listeners[server.name] = cleanup.enter_context(socket.create_server((server.host.address, 80)))

    def call_master(self) -> socket.socket:
        with inside(self.client.host.network):
            return self._cleanup.enter_context(socket.create_connection((self.master.host.address, 80), timeout=60))

    def accept(self, server: Member) -> socket.socket:
        return self._cleanup.enter_context(self._listeners[server.name].accept()[0])


@pytest.fixture
def network() -> Iterator[SmallNetwork]:
    with ExitStack() as cleanup:
        yield SmallNetwork(cleanup)


def assert_is_reset(caller: socket.socket) -> None:
    caller.sendall(b"?")
    with pytest.raises(ConnectionResetError):
        caller.recv(1)


@pytest.mark.needs("root", "ip", "iptables")
def test_a_link_can_refuse_connections(network: SmallNetwork) -> None:
    old = network.call_master()
    with BrokenLink([network.client], [network.master], 80, way=REFUSED).applied(network.router):
        assert_is_reset(old)
        with pytest.raises(ConnectionRefusedError):
            network.call_master()


@pytest.mark.needs("root", "ip", "iptables")
def test_a_link_can_accept_connections_and_then_reset_them(network: SmallNetwork) -> None:
    with BrokenLink([network.client], [network.master], 80, way=RESET).applied(network.router):
        assert_is_reset(network.call_master())


@pytest.mark.needs("root", "ip", "iptables")
def test_a_link_can_lead_to_a_replica_until_it_is_healed(network: SmallNetwork) -> None:
    old = network.call_master()
    link = BrokenLink([network.client], [network.master], 80, way=MISLED, replica=network.replica)
    with link.applied(network.router):
        assert_is_reset(old)
        misled = network.call_master()
        network.accept(network.replica).sendall(b"!")
        assert misled.recv(1) == b"!"
    assert_is_reset(misled)


def test_refusals_count_for_as_long_as_they_recur_but_not_those_of_the_failed_api() -> None:
    refusals = [Refusal("api-1", at, at + 1, "503") for at in (*range(101, 137, 6), 201, 240)]
    assert list(long_refusals(OUTAGES, refusals)) == [
        "kafka killed (kafka-1): 6 submissions were refused in 31.0 s, the last with 503"
    ]
    assert AGENT_OUTAGE.refused_for(refusals) == 2
    assert replace(BROKER_OUTAGE, failed_api="api-1").refused_for(refusals) == 0


def test_a_status_that_blames_another_server_is_a_violation() -> None:
    outage = replace(BROKER_OUTAGE, expected_problem="can't reach Redis", problems=["Kafka is unavailable."])
    assert len(list(unnamed_causes([outage, AGENT_OUTAGE]))) == 1


def test_one_healthy_agent_without_work_is_a_pause_but_the_failed_agent_is_not() -> None:
    probes = [Probe("agent-1", 101, 132), Probe("agent-2", 101, 102), Probe("agent-1", 201, 249)]
    assert list(long_pauses(OUTAGES, probes)) == ["kafka killed (kafka-1): work paused for 31.0 s"]


def test_a_probe_that_never_ends_and_a_task_that_stays_on_a_failed_agent_are_pauses() -> None:
    assert BROKER_OUTAGE.pause([Probe("agent-1", 110)]) == 40
    assert Outage(AGENT_OUTAGE.kind, "agent-1", 200, 250, moved_after=35).pause([]) == 35


@pytest.mark.parametrize(
    ("agent", "at", "end", "violations"),
    [
        ("agent-1", 215, {"verb": "requeue"}, 0),
        ("agent-2", 215, {"verb": "requeue"}, 1),
        ("agent-1", 115, {"verb": "requeue"}, 1),
        ("agent-1", 415, {"verb": "requeue"}, 1),
        ("agent-1", 300, {"verb": "report", "reason": "AGENT_STOPPED"}, 1),
        ("agent-1", 115, {"verb": "report", "reason": "EXIT_CODE"}, 0),
    ],
)
def test_a_task_may_run_again_only_if_it_or_its_agent_has_failed(
    agent: str, at: int, end: dict[str, Any], violations: int
) -> None:
    history = [
        {"verb": "assign", "attempt": 1, "agent": agent},
        {"attempt": 1, "at": datetime.fromtimestamp(at, UTC).isoformat(), **end},
    ]
    assert len(list(needless_repeats(history, [1, 2], OUTAGES))) == violations
    assert list(needless_repeats(history, [2], OUTAGES)) == []


@pytest.mark.parametrize("option", ["--lease=2", "--managers=1"])
def test_other_times_and_a_single_point_of_failure_are_refused(option: str) -> None:
    shown = CliRunner().invoke(chaos, ["--redundant", option])
    assert shown.exit_code == 2
    assert "Error: --redundant " in shown.output


def test_only_the_result_of_a_task_may_wait_for_the_link_of_its_agent() -> None:
    outage = Outage("agent loses every kafka", "agent-1", 100, 160, link="agent-1 to kafka", keeps_lease=True)
    assert outage.pause([Probe("any", 101, 160, ran_on="agent-1", started=102)]) == 1
    assert outage.pause([Probe("any", 101, 160, ran_on="agent-1", started=159)]) == 58
    assert outage.pause([Probe("any", 101, 160, ran_on="agent-2", started=102)]) == 59

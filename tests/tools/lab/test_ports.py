"""Offered ports are free, and the kernel does not use them for outgoing connections."""

import socket
import subprocess
import sys
from collections import deque
from itertools import islice
from pathlib import Path

import pytest

from dts_tools.lab import ports
from dts_tools.lab.errors import NoFreePort


def test_a_port_is_free_until_a_server_listens() -> None:
    port = next(ports.free_ports())
    assert ports.is_free(port)
    with socket.create_server((ports.LOOPBACK, port)):
        assert not ports.is_free(port)
    assert ports.is_free(port)


def test_an_offered_port_is_reserved_also_for_other_processes() -> None:
    port = next(ports.free_ports())
    program = f"from dts_tools.lab.ports import reserve; print(reserve({port}))"
    assert not ports.reserve(port)
    assert subprocess.check_output([sys.executable, "-c", program], text=True) == "False\n"


def test_only_the_latest_ports_stay_reserved(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ports, "_reservations", deque())
    monkeypatch.setattr(ports, "RESERVED", 1)
    older, latest = islice(ports.free_ports(), 2)
    assert (ports.reserve(latest), ports.reserve(older)) == (False, True)


def test_the_port_of_a_server_that_has_just_ended_is_kept_for_it(monkeypatch: pytest.MonkeyPatch) -> None:
    with monkeypatch.context() as unreserved:
        unreserved.setattr(ports, "_reservations", deque())
        unreserved.setattr(ports, "RESERVED", 0)
        port, other = islice(ports.free_ports(), 2)
    with socket.create_server((ports.LOOPBACK, port)) as server, socket.create_connection((ports.LOOPBACK, port)):
        server.accept()[0].close()
    monkeypatch.setattr("random.sample", lambda *_: [port, other])
    assert ports.is_free(port)
    assert next(ports.free_ports()) == other


def test_ports_for_outgoing_connections_are_not_offered() -> None:
    first = int(Path("/proc/sys/net/ipv4/ip_local_port_range").read_text().split()[0])
    assert all(port < first for port in islice(ports.free_ports(), 20))


def test_no_port_is_offered_twice() -> None:
    offered = list(islice(ports.free_ports(), 20))
    assert len(set(offered)) == len(offered)


def test_used_ports_are_skipped(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ports, "is_free", lambda port: port % 2 == 0)
    assert all(port % 2 == 0 for port in islice(ports.free_ports(), 10))


def test_without_a_free_port_an_error_is_raised(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ports, "is_free", lambda _: False)
    with pytest.raises(NoFreePort, match=r"no free port on 127\.0\.0\.1 between 15000 and \d+: 50 were tried"):
        next(ports.free_ports())

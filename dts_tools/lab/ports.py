"""Finds free ports on the loopback address."""

import os
import random
import socket
from collections import deque
from collections.abc import Iterator
from pathlib import Path

import psutil

from dts_tools.lab.errors import NoFreePort

LOOPBACK = "127.0.0.1"
LOWEST = 15_000
TRIES = 50
RESERVED = 64
"""How many ports a process keeps reserved. Each takes a file descriptor."""

_reservations: deque[int] = deque()


def free_ports() -> Iterator[int]:
    """Yield free ports in random order, and reserve each.

    A program other than dts may take a port before the caller's server binds it. Then try the next one. Raises
    NoFreePort after TRIES ports.
    """
    ceiling = max(_first_ephemeral(), LOWEST + TRIES)
    for port in random.sample(range(LOWEST, ceiling), TRIES):
        if reserve(port):
            yield port
    raise NoFreePort(f"no free port on {LOOPBACK} between {LOWEST} and {ceiling - 1}: {TRIES} were tried")


def reserve(port: int) -> bool:
    """Keep `free_ports` of all processes from offering this port. Returns False if it is in use or reserved.

    That lasts until this process ends, or has reserved RESERVED further ports. Any server can listen there meanwhile,
    because only the UDP port with that number is bound. Thread-safe.
    """
    with socket.socket(type=socket.SOCK_DGRAM) as reservation:
        try:
            reservation.bind((LOOPBACK, port))
        except OSError:
            return False
        # Old connections mean that a server was there within the last minute. It may be restarting.
        if not (is_free(port) and _can_bind(port, despite_old_connections=False)):
            return False
        _reservations.append(reservation.detach())
    if len(_reservations) > RESERVED:
        os.close(_reservations.popleft())
    return True


def is_free(port: int) -> bool:
    """Return whether a server could listen on this port now."""
    return _can_bind(port, despite_old_connections=True)


def _can_bind(port: int, *, despite_old_connections: bool) -> bool:
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, despite_old_connections)
        try:
            probe.bind((LOOPBACK, port))
        except OSError:
            return False
    return True


def listening_ports(pid: int) -> set[int]:
    """Return the ports on which a process listens; empty if it has ended or belongs to another user."""
    try:
        connections = psutil.Process(pid).net_connections("tcp")
    except psutil.Error:
        return set()
    return {connection.laddr.port for connection in connections if connection.status == psutil.CONN_LISTEN}


def _first_ephemeral() -> int:
    """Return the lowest port that the kernel uses for outgoing connections.

    Servers must not use such ports. While a server is down, the kernel may choose its port for a client that tries to
    reconnect. The client would be connected to itself, and the server could not start again.
    """
    try:
        return int(Path("/proc/sys/net/ipv4/ip_local_port_range").read_text().split()[0])
    except OSError, ValueError, IndexError:
        return 32_768

"""Connects to the first of several addresses that answers, for clients and joined agents."""

import socket
import threading
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from http.client import HTTPConnection
from typing import Any, TypeVar

HEAD_START = 0.5
"""The most seconds for which an address is tried alone, before the next one is tried beside it."""

C = TypeVar("C", socket.socket, HTTPConnection)


def first_connection(attempts: Sequence[Callable[[], C]], timeout: float) -> tuple[int, C]:
    """Start the attempts one after another, each in a thread. Return the index and result of the first to succeed.

    Later connections are closed. Raises the error of the first attempt, or TimeoutError after `timeout` seconds.
    """
    changed, deadline, over = threading.Condition(), time.monotonic() + timeout, False
    won: list[tuple[int, C]] = []
    errors: dict[int, Exception] = {}

    def run(index: int) -> None:
        try:
            connection = attempts[index]()
        except Exception as error:  # noqa: BLE001  the caller's thread raises it
            with changed:
                errors[index] = error
                changed.notify()
            return
        with changed:
            if won or over:
                connection.close()
            else:
                won.append((index, connection))
                changed.notify()

    with changed:
        for index in range(len(attempts)):
            if not won:
                threading.Thread(target=run, args=[index], name="connect", daemon=True).start()
                changed.wait(min(HEAD_START, timeout / 3 / len(attempts)))
        changed.wait_for(lambda: won or len(errors) == len(attempts), deadline - time.monotonic())
        over = True
    if won:
        return won[0]
    raise errors.get(0) or TimeoutError("timed out")


class Dialer:
    """Chooses among the IP addresses of one host name. Those that have failed come last. Thread-safe."""

    def __init__(self) -> None:
        self.has_choice = False
        """Whether the name led to several machines. One IPv4 and one IPv6 address count as one machine."""
        self._failed_at: dict[str, float] = {}

    def connect(self, connection: HTTPConnection) -> None:
        """Open the connection. Raises what its `connect` raises."""
        chosen = ""

        def create(address: tuple[str, int], timeout: float, _source: object) -> socket.socket:
            nonlocal chosen
            line = self._open(address, timeout)
            chosen = peer_of(line)
            return line

        # http.client has no public way to choose the socket below a tunnel or TLS.
        connection._create_connection = create  # type: ignore[attr-defined]  # noqa: SLF001
        try:
            connection.connect()
        except OSError:
            self.failed(chosen)
            raise

    def failed(self, ip: str) -> None:
        """Try this address last from now on."""
        self._failed_at[ip] = time.monotonic()

    def _open(self, address: tuple[str, int], timeout: float) -> socket.socket:
        found = socket.getaddrinfo(*address, 0, socket.SOCK_STREAM)
        families = {target: family for family, *_, target in found}
        self.has_choice = len(families) > len(set(families.values()))
        targets = sorted(families, key=lambda target: self._failed_at.get(str(target[0]), 0.0))
        attempts = [partial(_open_socket, families[target], target, timeout) for target in targets]
        index, line = first_connection(attempts, timeout) if len(attempts) > 1 else (0, attempts[0]())
        for target in targets[:index]:
            self.failed(str(target[0]))
        return line


def peer_of(line: socket.socket) -> str:
    """Return the IP address of the other end; '' if it has none, or the connection is broken."""
    with suppress(OSError):
        if isinstance(peer := line.getpeername(), tuple):
            return str(peer[0])
    return ""


def detect_lost_link(line: socket.socket, *, within: int = 6) -> None:
    """Let the connection break if the other machine acknowledges nothing `within` seconds. A slow server does."""
    line.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    options = {
        "TCP_KEEPIDLE": within // 3,
        "TCP_KEEPALIVE": within // 3,
        "TCP_KEEPINTVL": within // 6,
        "TCP_KEEPCNT": 4,
        "TCP_USER_TIMEOUT": within * 1000,
    }
    for name, value in options.items():
        # Each operating system has only some of these options.
        with suppress(AttributeError, OSError):
            line.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), value)


def _open_socket(family: int, target: Any, timeout: float) -> socket.socket:
    line = socket.socket(family)
    try:
        line.settimeout(timeout)
        line.connect(target)
    except BaseException:
        line.close()
        raise
    return line

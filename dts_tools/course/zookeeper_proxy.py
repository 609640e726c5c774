"""ZooKeeperProxy: a cable to ZooKeeper that reports the changes that a program requests."""

import contextlib
import socket
from collections.abc import Callable

from dts_tools.course.delay_proxy import DelayProxy
from dts_tools.lab.cluster.fault_proxy import CHUNK

CHANGES = {1: "create", 15: "create", 2: "delete", 5: "set", -11: "close"}
"""A request begins with four numbers of four bytes: its length, its id, one of these, and the length of its path."""


class ZooKeeperProxy(DelayProxy):
    """Calls `report` with texts like "create /live-agents/agent-1"."""

    def __init__(self, to: int, delay: float, delays: Callable[[], bool], report: Callable[[str], None]) -> None:
        self._report = report
        super().__init__(to, delay, delays)

    def _requests(self, client: socket.socket, server: socket.socket) -> None:
        unread, connected = b"", False
        with contextlib.suppress(OSError):
            while data := client.recv(CHUNK):
                self._whole.wait()
                unread += data
                while len(unread) >= (size := 4 + int.from_bytes(unread[:4])):
                    request, unread = unread[:size], unread[size:]
                    # The first request opens the session, and has another form.
                    if connected and (change := CHANGES.get(int.from_bytes(request[8:12], signed=True))):
                        path = request[16 : 16 + int.from_bytes(request[12:16])]
                        self._report(f"{change} {path.decode(errors='replace')}".strip())
                    connected = True
                server.sendall(data)
        self._hang_up(client, server)

"""A TCP proxy between a member and its servers, to simulate a network failure.

    python -m dts_tools.lab.cluster.fault_proxy 15001:15000 15003:15002       forwards each first port to the second

While the proxy is frozen, no data passes and no connection is closed, like in a partitioned network. When it
continues, all data that was sent meanwhile arrives late.
"""

import contextlib
import socket
import sys
import threading
from collections.abc import Callable

from dts_tools.lab.ports import LOOPBACK

CHUNK = 65_536
"""How many bytes are forwarded at once."""


class FaultProxy:
    """Forwards connections from `port` to another port, unless it is cut. Thread-safe."""

    def __init__(self, to: int, port: int = 0) -> None:
        """Listen on `port`, or on any free port if it is 0. Raises OSError."""
        self._to = to
        self._whole = threading.Event()
        self._whole.set()
        self._record: bytearray | None = None
        self._listener = socket.create_server((LOOPBACK, port))
        self._sockets = [self._listener]
        self.port = int(self._listener.getsockname()[1])
        self._run(self._accept)

    @property
    def used(self) -> bool:
        """Whether somebody is connected by it now."""
        return len(self._sockets) > 1

    def recorded(self) -> bytearray:
        """Record all data that passes from now on. The returned buffer grows."""
        self._record = bytearray()
        return self._record

    def cut(self) -> None:
        self._whole.clear()

    def mend(self) -> None:
        self._whole.set()

    def drop(self) -> None:
        """Close all connections. New ones are accepted at once."""
        self._hang_up(*(sock for sock in list(self._sockets) if sock is not self._listener))

    def close(self) -> None:
        """Close all connections and stop listening."""
        for sock in list(self._sockets):
            # Closing a socket does not wake the thread that reads from it; a shutdown does.
            with contextlib.suppress(OSError):
                sock.shutdown(socket.SHUT_RDWR)
            sock.close()
        self.mend()

    def _run(self, target: Callable[..., None], *args: object) -> threading.Thread:
        thread = threading.Thread(target=target, args=args, daemon=True)
        thread.start()
        return thread

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                client, _ = self._listener.accept()
                self._sockets.append(client)
                self._run(self._connect, client)

    def _connect(self, client: socket.socket) -> None:
        try:
            server = self._server_for(client)
        except OSError:
            # The client would also get an error without the proxy.
            self._sockets.remove(client)
            client.close()
            return
        self._sockets.append(server)
        there = self._run(self._requests, client, server)
        self._answers(server, client)
        # Close the sockets only when no thread uses them: the kernel may give their numbers to new ones.
        there.join()
        for sock in (client, server):
            self._sockets.remove(sock)
            sock.close()

    def _server_for(self, client: socket.socket) -> socket.socket:
        """Open the connection to the server, as soon as the cable is whole. Raises OSError."""
        self._whole.wait()
        return socket.create_connection((LOOPBACK, self._to))

    def _requests(self, client: socket.socket, server: socket.socket) -> None:
        """Forward what the client sends, until a connection ends."""
        self._forward(client, server)

    def _answers(self, server: socket.socket, client: socket.socket) -> None:
        """Forward what the server sends, until a connection ends."""
        self._forward(server, client)

    def _forward(self, one: socket.socket, other: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while data := one.recv(CHUNK):
                self._whole.wait()
                if self._record is not None:
                    self._record += data
                other.sendall(data)
        self._hang_up(one, other)

    @staticmethod
    def _hang_up(*ends: socket.socket) -> None:
        for end in ends:
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)


def main(pairs: list[str]) -> None:
    """Forward all these ports until a signal ends the process."""
    for pair in pairs:
        port, _, to = pair.partition(":")
        FaultProxy(int(to), int(port))
    threading.Event().wait()


if __name__ == "__main__":
    main(sys.argv[1:])

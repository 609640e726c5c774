"""A proxy that can break a connection at the worst moment: after the command has arrived, and before its answer."""

import contextlib
import socket
import threading
from collections.abc import Iterator
from typing import Any

from redis import Redis

from common.redis_client.connect import connect
from dts_tools.lab.ports import LOOPBACK
from tests.support.servers import SharedDatabase

ENOUGH = 65_536


class LossyProxy:
    """Forwards data between clients and a server, until it is told to lose an answer."""

    def __init__(self, server: SharedDatabase, slow: float = 0.0) -> None:
        self._server, self._to, self._slow = server, server.port, slow
        self._listener = socket.create_server((LOOPBACK, 0))
        self.port = int(self._listener.getsockname()[1])
        self._clients: list[Redis] = []
        self._fatal: bytes | None = None
        self._closed_after = False
        self.lost = 0
        """How many answers were lost."""
        threading.Thread(target=self._accept, daemon=True).start()

    def lose_the_answer_to(self, command: bytes, *, and_close: bool = False) -> None:
        """Lose the answer to the next command that contains `command`; with `and_close`, refuse later connections."""
        self._closed_after = and_close
        self._fatal = command

    def lead_to(self, port: int) -> None:
        """Forward new connections to another port, like a name or address that moves."""
        self._to = port

    @property
    def url(self) -> str:
        """Return the server's URL through the proxy."""
        return self._server.url_by(self.port)

    def client(self, **options: Any) -> Redis:
        """Return a new client through the proxy, with the options of `connect`."""
        client = connect(self.url, **options)
        self._clients.append(client)
        return client

    def close(self) -> None:
        """Close all connections, and accept no more."""
        self._refuse()
        for client in self._clients:
            client.close()

    def _refuse(self) -> None:
        # Closing a socket does not wake the thread in `accept`; a shutdown does.
        with contextlib.suppress(OSError):
            self._listener.shutdown(socket.SHUT_RDWR)
        self._listener.close()

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                client, _ = self._listener.accept()
                threading.Thread(target=self._serve, args=(client,), daemon=True).start()

    def _serve(self, client: socket.socket) -> None:
        """Serve one connection. Clients send the next command only after the previous answer."""
        with contextlib.suppress(OSError), client, socket.create_connection((LOOPBACK, self._to)) as server:
            threading.Thread(target=_answers, args=(server, client, self._slow), daemon=True).start()
            while command := client.recv(ENOUGH):
                if self._fatal and self._fatal in command:
                    self._lose(command)
                    break
                server.sendall(command)
            # Closing a socket does not wake the thread that reads from it; a shutdown does.
            server.shutdown(socket.SHUT_RDWR)

    def _lose(self, command: bytes) -> None:
        self._fatal = None
        if self._closed_after:
            self._refuse()
        with socket.create_connection((LOOPBACK, self._to)) as server:
            for sent in (f"SELECT {self._server.database}\r\n".encode(), command):
                server.sendall(sent)
                server.recv(ENOUGH)
        self.lost += 1


def _answers(server: socket.socket, client: socket.socket, slow: float) -> None:
    with contextlib.suppress(OSError):
        while answer := server.recv(ENOUGH):
            threading.Event().wait(slow)
            client.sendall(answer)
        client.shutdown(socket.SHUT_RDWR)


@contextlib.contextmanager
def lossy_proxy(server: SharedDatabase, slow: float = 0.0) -> Iterator[LossyProxy]:
    """Run the proxy during the block. Each answer takes `slow` additional seconds."""
    way = LossyProxy(server, slow)
    try:
        yield way
    finally:
        way.close()

"""The reverse proxy between one joined agent and the APIs."""

import random
import socket
from collections.abc import Sequence
from contextlib import suppress
from typing import Literal

from dts_tools.lab.cluster.fault_proxy import CHUNK, FaultProxy
from dts_tools.lab.ports import LOOPBACK

BAD_GATEWAY = b"HTTP/1.1 502 Bad Gateway\r\nContent-Type: text/html\r\nContent-Length: 12\r\n\r\n<h1>502</h1>"


class ReverseProxy(FaultProxy):
    """Forwards each connection to any API that accepts it. Its faults hit answers, so the server has acted."""

    def __init__(self, apis: Sequence[int], rng: random.Random) -> None:
        self._apis, self._rng = list(apis), rng
        self.fault: Literal["", "502", "cuts"] = ""
        """`502` replaces every answer. `cuts` closes the connection within every other answer."""
        super().__init__(apis[0])

    @property
    def url(self) -> str:
        return f"http://{LOOPBACK}:{self.port}"

    def _server_for(self, client: socket.socket) -> socket.socket:
        self._whole.wait()
        for port in self._rng.sample(self._apis, len(self._apis)):
            with suppress(OSError):
                return socket.create_connection((LOOPBACK, port))
        client.recv(CHUNK)
        client.sendall(BAD_GATEWAY)
        raise ConnectionRefusedError

    def _answers(self, server: socket.socket, client: socket.socket) -> None:
        with suppress(OSError):
            while data := server.recv(CHUNK):
                self._whole.wait()
                if self.fault == "502":
                    client.sendall(BAD_GATEWAY if data.startswith(b"HTTP/") else b"")
                    break
                if self.fault == "cuts" and self._rng.random() < 0.5:
                    client.sendall(data[: self._rng.randrange(len(data))])
                    break
                client.sendall(data)
        self._hang_up(server, client)

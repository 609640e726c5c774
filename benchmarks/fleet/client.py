"""The HTTP client of a simulated agent. It follows http.py and client.py in stage5_ops/agents/joined/.

It uses no HTTP library, because a thousand agents must leave the processors to the server.
"""

import asyncio
import json
import re
import ssl
import time
from collections import deque
from dataclasses import dataclass
from typing import Any

from benchmarks.fleet.ledger import Ledger
from common.clock import SystemClock
from common.domain.errors import Unavailable
from stage5_ops.agents.joined.client import ANSWER_WITHIN, Backoff
from stage5_ops.agents.joined.http import CONNECT_WITHIN, IDLE, SERVED, STALE_WITHIN
from stage5_ops.base.agent_api.errors import Refused
from stage5_ops.base.agent_api.protocol import PREFIX

HOST = "127.0.0.1"
FINAL = (403, 409, 413, 422)
_LENGTH = re.compile(rb"content-length: *(\d+)")


@dataclass(frozen=True, slots=True)
class Access:
    """What the clients of one agent share. They use the first of the `ports` until that server fails."""

    ports: deque[int]
    tls: ssl.SSLContext | None
    credential: str


@dataclass(frozen=True, slots=True)
class Response:
    status: int
    head: bytes
    """In lower case."""
    body: bytes


class Connection(asyncio.Protocol):
    """A keep-alive connection for one request at a time."""

    transport: asyncio.Transport

    def __init__(self) -> None:
        self._received = b""
        self._response: asyncio.Future[Response] | None = None

    def send(self, request: bytes) -> asyncio.Future[Response]:
        self._response = asyncio.get_running_loop().create_future()
        self.transport.write(request)
        return self._response

    def connection_made(self, transport: Any) -> None:
        self.transport = transport

    def data_received(self, data: bytes) -> None:
        self._received += data
        head, blank_line, body = self._received.partition(b"\r\n\r\n")
        head = head.lower()
        length = _LENGTH.search(head)
        if not (blank_line and length) or len(body) < int(length[1]):
            return
        self._received = b""
        if self._response and not self._response.done():
            self._response.set_result(Response(int(head[9:12]), head, body))

    def connection_lost(self, exc: Exception | None) -> None:
        if self._response and not self._response.done():
            self._response.set_exception(ConnectionResetError())


class Client:
    """Connects when it is needed, and again after each failure. The caller waits for `backoff.left` after one."""

    def __init__(self, access: Access, ledger: Ledger) -> None:
        self._access = access
        self._ledger = ledger
        self._connection: Connection | None = None
        self._port = 0
        self._used_at = 0.0
        self.backoff = Backoff(SystemClock())

    async def call(self, name: str, body: dict[str, Any], within: float = ANSWER_WITHIN) -> Any:
        """Return the answer. Raises Refused and Unavailable."""
        try:
            async with asyncio.timeout(within):
                response = await self._send(self._encode(name, body))
        except OSError as error:
            traffic = self._ledger.traffic
            failures = traffic.timeouts if isinstance(error, TimeoutError) else traffic.cut
            failures[name] += 1
            self.close()
            self._leave_server()
            self.backoff.failed()
            raise Unavailable(f"{name}: {error!r}") from error
        self._used_at = time.monotonic()
        if b"connection: close" in response.head:
            self.close()
        return self._read(name, response)

    def close(self) -> None:
        if self._connection:
            self._connection.transport.abort()
        self._connection = None

    def _encode(self, name: str, body: dict[str, Any]) -> bytes:
        text = json.dumps(body)
        return (
            f"POST {PREFIX}{name} HTTP/1.1\r\nHost: {HOST}:{self._access.ports[0]}\r\nAccept-Encoding: identity\r\n"
            f"Content-Type: application/json\r\nUser-Agent: dts-agent/simulated\r\n"
            f"Authorization: Bearer {self._access.credential}\r\nContent-Length: {len(text)}\r\n\r\n{text}"
        ).encode()

    async def _send(self, request: bytes) -> Response:
        began = time.monotonic()
        reusable = self._port == self._access.ports[0] and began < self._used_at + IDLE
        if reusable and self._connection and not self._connection.transport.is_closing():
            try:
                return await self._connection.send(request)
            except OSError:
                if time.monotonic() > began + STALE_WITHIN:
                    raise
        self.close()
        self._port = self._access.ports[0]
        async with asyncio.timeout(CONNECT_WITHIN):
            loop = asyncio.get_running_loop()
            _, self._connection = await loop.create_connection(Connection, HOST, self._port, ssl=self._access.tls)
        self._ledger.traffic.connections += 1
        if self._connection.transport.is_closing():
            raise ConnectionResetError
        return await self._connection.send(request)

    def _read(self, name: str, response: Response) -> Any:
        if response.status == 200:
            self._ledger.traffic.answered[name] += 1
            self.backoff.succeeded()
            return json.loads(response.body)
        if response.status in FINAL:
            raise Refused(json.loads(response.body)["code"], f"{name}: {response.body.decode()}")
        self._ledger.traffic.refusals[name] += 1
        if response.status not in SERVED:
            self._leave_server()
        self.backoff.failed()
        raise Unavailable(f"{name}: {response.body.decode()}")

    def _leave_server(self) -> None:
        if self._access.ports[0] == self._port:
            self._access.ports.rotate(-1)

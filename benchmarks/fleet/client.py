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
from stage5_ops.base.agent_api.errors import OVERLOADED, NotServed, Overloaded, Refused
from stage5_ops.base.agent_api.protocol import PREFIX

HOST = "127.0.0.1"
FINAL = (403, 409, 413, 422)
URGENT = ("lease", "renew")
_RETRY_AFTER = re.compile(rb"retry-after: *(\d+)")
_LENGTH = re.compile(rb"content-length: *(\d+)")


@dataclass(frozen=True, slots=True)
class Access:
    """What the clients of one agent share. They use the first of the `ports` until that server fails."""

    ports: deque[int]
    tls: ssl.SSLContext | None
    credential: str
    unpaced: bool
    """Whether the agent ignores `outputEvery` and Retry-After, which overloads the server."""
    handshakes: asyncio.Semaphore
    """Shared by all agents. It limits the handshakes that begin in one round of the loop, so that rounds stay short."""


@dataclass(frozen=True, slots=True)
class Response:
    status: int
    head: bytes
    """In lower case."""
    body: bytes


class Connection(asyncio.Protocol):
    """A keep-alive connection for one request at a time."""

    transport: asyncio.Transport

    def __init__(self, port: int) -> None:
        self.port = port
        self.used_at = 0.0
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
        self._idle: list[Connection] = []
        self.backoff = Backoff(SystemClock())

    def with_own_backoff(self) -> Client:
        """Return a client that shares the connections of this one."""
        other = Client(self._access, self._ledger)
        other._idle = self._idle
        return other

    async def call(self, name: str, body: dict[str, Any], within: float = ANSWER_WITHIN) -> Any:
        """Return the answer. Raises Refused and Unavailable."""
        port = self._access.ports[0]
        try:
            async with asyncio.timeout(within):
                response = await self._send(port, self._encode(name, body), urgent=name in URGENT)
        except OSError as error:
            traffic = self._ledger.traffic
            failures = traffic.timeouts if isinstance(error, TimeoutError) else traffic.cut
            failures[name] += 1
            self._leave_server(port)
            self.backoff.failed()
            raise Unavailable(f"{name}: {error!r}") from error
        if response.status != 200:
            raise self._refusal(name, port, response)
        self._ledger.traffic.answered[name] += 1
        self.backoff.succeeded()
        return json.loads(response.body)

    def close(self) -> None:
        while self._idle:
            self._idle.pop().transport.abort()

    def _encode(self, name: str, body: dict[str, Any]) -> bytes:
        text = json.dumps(body)
        return (
            f"POST {PREFIX}{name} HTTP/1.1\r\nHost: {HOST}:{self._access.ports[0]}\r\nAccept-Encoding: identity\r\n"
            f"Content-Type: application/json\r\nUser-Agent: dts-agent/simulated\r\n"
            f"Authorization: Bearer {self._access.credential}\r\nContent-Length: {len(text)}\r\n\r\n{text}"
        ).encode()

    async def _send(self, port: int, request: bytes, *, urgent: bool) -> Response:
        began = time.monotonic()
        if self._idle:
            connection = self._idle.pop()
            if connection.port != port or began > connection.used_at + IDLE:
                connection.transport.abort()
            try:
                return await self._exchange(connection, request)
            except OSError:
                if time.monotonic() > began + STALE_WITHIN:
                    raise
        if self._access.tls and not urgent:
            async with self._access.handshakes:
                await asyncio.sleep(0)
        async with asyncio.timeout(CONNECT_WITHIN):
            loop = asyncio.get_running_loop()
            _, connection = await loop.create_connection(lambda: Connection(port), HOST, port, ssl=self._access.tls)
        self._ledger.traffic.connections += 1
        return await self._exchange(connection, request)

    async def _exchange(self, connection: Connection, request: bytes) -> Response:
        if connection.transport.is_closing():
            raise ConnectionResetError
        try:
            response = await connection.send(request)
        except BaseException:
            connection.transport.abort()
            raise
        connection.used_at = time.monotonic()
        if b"connection: close" in response.head:
            connection.transport.abort()
        else:
            self._idle.append(connection)
        return response

    def _refusal(self, name: str, port: int, response: Response) -> Exception:
        """Begin the pause after an answer with an error, and return that error."""
        text = f"{name}: {response.body.decode()}"
        if response.status in FINAL:
            return Refused(json.loads(response.body)["code"], text)
        self._ledger.traffic.refusals[name] += 1
        urgent = name in URGENT
        overloaded = not self._access.unpaced and OVERLOADED.lower().encode() in response.head
        if response.status not in SERVED and (urgent or not overloaded):
            self._leave_server(port)
        if self._access.unpaced or (urgent and not overloaded):
            self.backoff.failed()
            return Unavailable(text)
        retry_after = _RETRY_AFTER.search(response.head)
        self.backoff.failed(retry_after=int(retry_after[1]) if retry_after else 0)
        return Overloaded(text) if overloaded else NotServed(text)

    def _leave_server(self, port: int) -> None:
        if self._access.ports[0] == port:
            self._access.ports.rotate(-1)

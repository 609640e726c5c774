"""HttpConnection: one keep-alive connection to the server, with time limits that also cover DNS. Internal.

It uses http.client, because urllib3 would add a tenth to the memory of an agent.
"""

import contextlib
import socket
import ssl
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass
from http.client import HTTPConnection, HTTPException
from typing import NamedTuple, Protocol

from common.domain.errors import Unanswered, Unavailable
from common.process.release import release
from dts_client.errors import Untrusted
from dts_client.tls import UNKNOWN_ISSUER, WRONG_ADDRESS, WRONG_HOST, handshake_error

CONNECT_WITHIN = 10.0
IDLE = 20.0
"""Seconds after which an unused connection is replaced. Firewalls forget such connections, and tell neither end."""
STALE_WITHIN = 0.5
"""If a reused connection breaks within so many seconds, the other side had probably closed it before the request."""
LARGEST_ANSWER = 256 * 1_048_576
BLOCK = 16_384
"""Bodies are sent in parts of this size, so that on a slow line the time limit holds for each part."""


class Response(NamedTuple):
    """An answer of the server, or of a proxy in front of it."""

    status: int
    body: bytes
    location: str = ""


class Connection(Protocol):
    """The only way from a joined agent to its server. Use `send` in one thread at a time."""

    @property
    def name(self) -> str:
        """The server, for messages."""
        ...

    def send(self, path: str, body: bytes, timeout: float) -> Response:
        """POST a request that may be repeated. Raises Unavailable, or Unanswered after `timeout` seconds of silence."""
        ...

    def close(self) -> None:
        """Close it for good. Any thread may call it; a `send` that waits then raises Unavailable."""
        ...


@dataclass(frozen=True, slots=True)
class Route:
    """How to reach a server."""

    name: str
    open: Callable[[float], HTTPConnection]
    """Returns a connection with this time limit, which is not connected yet."""
    prefix: str = ""
    """The path in the server's URL."""


class HttpConnection:
    """A Connection that connects when it is needed, and again after each failure."""

    def __init__(self, route: Route, credential: str = "") -> None:
        self.name, self._route = route.name, route
        self._headers = {"Content-Type": "application/json", "User-Agent": f"dts-agent/{release()}"}
        if credential:
            self._headers["Authorization"] = f"Bearer {credential}"
        self._http: HTTPConnection | None = None
        self._used_at = 0.0
        self._closed, self._sending = False, threading.Lock()

    def send(self, path: str, body: bytes, timeout: float) -> Response:
        began = time.monotonic()
        with self._sending:
            if self._http and self._http.sock and began < self._used_at + IDLE:
                try:
                    return self._exchange(self._http, path, body, timeout)
                except Unanswered:
                    if self._closed or time.monotonic() > began + min(STALE_WITHIN, timeout / 2):
                        raise
            self._disconnect()
            self._http = connect(self._route, min(timeout - (time.monotonic() - began), CONNECT_WITHIN))
            return self._exchange(self._http, path, body, max(0.01, began + timeout - time.monotonic()))

    def close(self) -> None:
        self._closed = True
        if self._sending.acquire(blocking=False):
            self._disconnect()
            self._sending.release()
        elif (http := self._http) and (line := http.sock):
            # Only a shutdown wakes the thread that reads. That of SSLSocket would also turn the encryption off.
            with contextlib.suppress(OSError):
                socket.socket.shutdown(line, socket.SHUT_RDWR)

    def _exchange(self, http: HTTPConnection, path: str, body: bytes, timeout: float) -> Response:
        try:
            if self._closed:
                raise ConnectionAbortedError
            http.sock.settimeout(timeout)
            self._request(http, path, body)
            with http.getresponse() as answer:
                content = answer.read(LARGEST_ANSWER if answer.status == 200 else 65_536)
                if answer.status == 200 and not answer.isclosed() and answer.length:
                    raise ConnectionAbortedError
                if not answer.isclosed() or self._closed:
                    self._disconnect()
        except (OSError, HTTPException) as error:
            self._disconnect()
            why = f"no answer within {timeout:.3g} s" if isinstance(error, TimeoutError) else "the connection was cut"
            raise Unanswered(f"{self.name} did not answer: {why}") from error
        self._used_at = time.monotonic()
        return Response(answer.status, content, answer.getheader("Location", ""))

    def _request(self, http: HTTPConnection, path: str, body: bytes) -> None:
        parts = body if len(body) <= BLOCK else (body[at : at + BLOCK] for at in range(0, len(body), BLOCK))
        # A proxy that refuses a large body may answer and close before it has read all of it.
        with contextlib.suppress(BrokenPipeError, ConnectionResetError, ssl.SSLEOFError):
            http.request("POST", self._route.prefix + path, parts, {**self._headers, "Content-Length": str(len(body))})

    def _disconnect(self) -> None:
        if self._http:
            self._http.close()
            self._http = None


def connect(route: Route, timeout: float) -> HTTPConnection:
    """Return an open connection. Raises Unavailable, or its subclass Untrusted. Blocks for at most `timeout` seconds.

    It connects in a thread, because looking up a name has no time limit, and a renewal must end before the lease.
    """
    http, errors, late = route.open(timeout), list[Exception](), threading.Event()

    def attempt() -> None:
        try:
            http.connect()
        except (OSError, HTTPException, UnicodeError) as error:
            errors.append(error)
        if errors or late.is_set():
            http.close()

    thread = threading.Thread(target=attempt, name="connect", daemon=True)
    thread.start()
    thread.join(timeout)
    if thread.is_alive():
        late.set()
        raise Unavailable(f"can't reach {route.name}: no connection within {timeout:.3g} s")
    if errors:
        raise _unreachable(errors[0], route.name) from errors[0]
    return http


def _unreachable(error: Exception, name: str) -> Exception:
    code = getattr(error, "verify_code", None)
    if code in UNKNOWN_ISSUER:
        return Untrusted(
            f"the certificate of {name} is not signed by a CA that this agent trusts. If the server has a new CA or "
            "one of your own, run `dts agent join` with a new token, or with --ca FILE"
        )
    if code in (WRONG_HOST, WRONG_ADDRESS):
        return Untrusted(
            f"the certificate of {name} is for other host names. Use one of them, or start `dts server` with --name"
        )
    why = str(getattr(error, "strerror", None) or error).replace("Tunnel connection failed:", "the proxy answered")
    return handshake_error(error, name) or Unavailable(f"can't reach {name}: {why}")

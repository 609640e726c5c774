"""HttpConnection: one keep-alive connection to one of the servers, with time limits that also cover DNS.

It uses http.client, because urllib3 would add a tenth to the memory of an agent.
"""

import contextlib
import socket
import ssl
import threading
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import partial
from http.client import HTTPConnection, HTTPException
from typing import NamedTuple, Protocol
from weakref import WeakSet

from common.domain.errors import Unanswered, Unavailable
from common.process.release import release
from dts_client.dialer import Dialer, detect_lost_link, first_connection, peer_of
from dts_client.errors import Untrusted
from dts_client.retry_after import seconds_to_wait
from dts_client.tls import UNKNOWN_ISSUER, WRONG_ADDRESS, WRONG_HOST, handshake_error, with_cert_file_problem
from stage5_ops.base.agent_api.errors import OVERLOADED
from stage5_ops.base.agent_api.protocol import LEASE, RENEW

CONNECT_WITHIN = 10.0
IDLE = 20.0
"""Seconds after which an unused connection is replaced. Firewalls forget such connections, and notify neither end."""
STALE_WITHIN = 0.5
"""If a reused connection breaks within so many seconds, the other side had probably closed it before the request."""
LARGEST_ANSWER = 256 * 1_048_576
BLOCK = 16_384
"""Bodies are sent in parts of this size, so that on a slow line the time limit holds for each part."""
SERVED = (200, 409, 413, 422, 429)
"""After an answer with any other status, another server may do better."""


class Response(NamedTuple):
    """An answer of the server, or of a proxy in front of it."""

    status: int
    body: bytes
    location: str = ""
    retry_after: float = 0.0
    """In seconds."""
    overloaded: bool = False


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
    dialer: Dialer = field(default_factory=Dialer)


class Peer(NamedTuple):
    """The other end of a connection. The host name of a route can have several IP addresses."""

    route: Route
    ip: str


class Routes:
    """The ways to the servers, shared by an agent's connections. They use one server until it fails. Thread-safe."""

    def __init__(self, *routes: Route) -> None:
        self._lock, self._routes = threading.Lock(), list(routes)
        self._failed: set[Peer] = set()
        self._connections: WeakSet[HttpConnection] = WeakSet()

    @property
    def name(self) -> str:
        """All of them, for messages."""
        return ", ".join(route.name for route in self._routes)

    @property
    def urls(self) -> list[str]:
        """Their names without the notes about proxies, in the order in which they are tried."""
        return [route.name.partition(" ")[0] for route in self._routes]

    def replace(self, routes: Sequence[Route]) -> None:
        """Use only these from now on. Those that are known already keep their order, and come first."""
        with self._lock:
            new = {route.name: route for route in routes}
            kept = [route for route in self._routes if new.pop(route.name, None)]
            self._routes = [*kept, *new.values()]

    def connect(self, user: HttpConnection, timeout: float) -> tuple[Peer, HTTPConnection]:
        """Connect to the first server that can be reached; see the function `connect`."""
        routes = self._routes
        chosen, http = connect(routes, timeout)
        slower = routes[: routes.index(chosen)]
        with self._lock:
            self._connections.add(user)
            self._routes = sorted(self._routes, key=lambda route: route in slower)
        if self._has_choice(chosen):
            detect_lost_link(http.sock)
        return Peer(chosen, peer_of(http.sock)), http

    def should_leave(self, peer: Peer) -> bool:
        """Return whether a connection to this server should be replaced."""
        return peer in self._failed or peer.route not in self._routes

    def failed(self, peer: Peer) -> None:
        """Try this server last from now on, if there are others."""
        with self._lock:
            if self._has_choice(peer.route):
                peer.route.dialer.failed(peer.ip)
                self._failed.add(peer)
                self._routes = sorted(self._routes, key=lambda route: route is peer.route)

    def served(self, peer: Peer) -> None:
        """Note that this server works, and end the requests that still wait for failed ones, such as a long poll."""
        with self._lock:
            failed, self._failed = self._failed - {peer}, set()
            for connection in self._connections if failed else ():
                if connection.peer in failed:
                    connection.interrupt()

    def _has_choice(self, route: Route) -> bool:
        return len(self._routes) > 1 or route.dialer.has_choice


class HttpConnection:
    """A Connection that connects when it is needed, and again after each failure."""

    def __init__(self, routes: Route | Routes, credential: str = "") -> None:
        self._routes = routes if isinstance(routes, Routes) else Routes(routes)
        self.name, self._prefix = self._routes.name, ""
        self.peer: Peer | None = None
        self._headers = {"Content-Type": "application/json", "User-Agent": f"dts-agent/{release()}"}
        if credential:
            self._headers["Authorization"] = f"Bearer {credential}"
        self._http: HTTPConnection | None = None
        self._used_at = 0.0
        self._closed, self._sending = False, threading.Lock()

    def send(self, path: str, body: bytes, timeout: float) -> Response:
        with self._sending:
            served = False
            try:
                response = self._send(path, body, timeout)
                served = _may_stay(path, response)
                return response
            finally:
                if self.peer and served:
                    self._routes.served(self.peer)
                elif self.peer and not self._closed:
                    self._routes.failed(self.peer)

    def close(self) -> None:
        self._closed = True
        if self._sending.acquire(blocking=False):
            self._disconnect()
            self._sending.release()
        else:
            self.interrupt()

    def interrupt(self) -> None:
        """Cut the connection; the next request opens another. Any thread may call it."""
        if (http := self._http) and (line := http.sock):
            # Only a shutdown wakes the thread that reads. That of SSLSocket would also turn the encryption off.
            with contextlib.suppress(OSError):
                socket.socket.shutdown(line, socket.SHUT_RDWR)

    def _send(self, path: str, body: bytes, timeout: float) -> Response:
        began = time.monotonic()
        reusable = self.peer and not self._routes.should_leave(self.peer) and began < self._used_at + IDLE
        if reusable and self._http and self._http.sock:
            try:
                return self._exchange(self._http, path, body, timeout)
            except Unanswered:
                if self._closed or time.monotonic() > began + min(STALE_WITHIN, timeout / 2):
                    raise
        self._disconnect()
        self.peer = None
        self.peer, self._http = self._routes.connect(self, min(timeout - (time.monotonic() - began), CONNECT_WITHIN))
        self.name, self._prefix = self.peer.route.name, self.peer.route.prefix
        return self._exchange(self._http, path, body, max(0.01, began + timeout - time.monotonic()))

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
        retry_after = seconds_to_wait(answer.getheader("Retry-After", ""), date=answer.getheader("Date", ""))
        return Response(
            answer.status,
            content,
            answer.getheader("Location", ""),
            retry_after=retry_after or 0.0,
            overloaded=answer.getheader(OVERLOADED) is not None,
        )

    def _request(self, http: HTTPConnection, path: str, body: bytes) -> None:
        parts = body if len(body) <= BLOCK else (body[at : at + BLOCK] for at in range(0, len(body), BLOCK))
        # A proxy that refuses a large body may answer and close before it has read all of it.
        with contextlib.suppress(BrokenPipeError, ConnectionResetError, ssl.SSLEOFError):
            http.request("POST", self._prefix + path, parts, {**self._headers, "Content-Length": str(len(body))})

    def _disconnect(self) -> None:
        if self._http:
            self._http.close()
            self._http = None


def _may_stay(path: str, response: Response) -> bool:
    """Changing servers takes a TLS handshake for each connection. Under overload, only the lease is worth that."""
    if response.overloaded:
        return path not in (LEASE.path, RENEW.path)
    return response.status in SERVED


def connect(routes: Sequence[Route], timeout: float) -> tuple[Route, HTTPConnection]:
    """Return the first route that leads to a trusted server, and the connection. Blocks for at most `timeout` seconds.

    It connects in threads, because looking up a name has no time limit, and a renewal must end before the lease.
    Raises Unavailable, or its subclass Untrusted if that is the error of every route.
    """
    errors: dict[Route, Exception] = {}

    def attempt(route: Route) -> HTTPConnection:
        http = route.open(timeout)
        try:
            route.dialer.connect(http)
        except (OSError, HTTPException, UnicodeError) as error:
            http.close()
            errors[route] = _unreachable(error, route.name)
            raise errors[route] from error
        return http

    try:
        index, http = first_connection([partial(attempt, route) for route in routes], timeout)
    except (Unavailable, TimeoutError) as error:
        reasons = [
            errors.get(route, f"can't reach {route.name}: no connection within {timeout:.3g} s") for route in routes
        ]
        kind = Untrusted if all(isinstance(reason, Untrusted) for reason in reasons) else Unavailable
        raise kind("; ".join(map(str, reasons))) from error
    return routes[index], http


def _unreachable(error: Exception, name: str) -> Exception:
    code = getattr(error, "verify_code", None)
    if code in UNKNOWN_ISSUER:
        refusal = (
            f"the certificate of {name} is not signed by a CA that this agent trusts. If the server has a new CA or "
            "one of your own, run `dts agent join` with a new token, or with --ca FILE"
        )
        return Untrusted(with_cert_file_problem(refusal))
    if code in (WRONG_HOST, WRONG_ADDRESS):
        return Untrusted(
            f"the certificate of {name} is for other host names. Use one of them, or start `dts server` with --name"
        )
    why = str(getattr(error, "strerror", None) or error).replace("Tunnel connection failed:", "the proxy answered")
    return handshake_error(error, name) or Unavailable(f"can't reach {name}: {why}")

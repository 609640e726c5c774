"""Changes to kazoo's connection, which needs its private parts. Above all, it leaves a silent server."""

import logging
import math
import selectors
import time
from collections.abc import Mapping
from types import SimpleNamespace
from typing import Any

from kazoo.client import KazooClient
from kazoo.exceptions import ConnectionDropped
from kazoo.handlers.threading import KazooTimeoutError, SequentialThreadingHandler
from kazoo.handlers.utils import selector_select
from kazoo.protocol.connection import CLOSE_RESPONSE, ConnectionHandler
from kazoo.protocol.serialization import Connect, Create
from kazoo.security import OPEN_ACL_UNSAFE

from common.tls import connection_context

SILENCE_IN_ENSEMBLE = 1 / 4
"""The part of a session after which an idle client pings, and after which it leaves a server that owes a reply.

A follower may fail before it has reported our last ping to its leader. Then a quarter is still left to reconnect.
"""
SILENCE_OF_ONLY_SERVER = 2 / 3
"""The limit if there is no other server. It is longer, because each reconnect ends the term of a leader."""
FIRST_SERVER_TIMEOUT = 1.5
"""Seconds for the first server that a new client tries, so that a command has time left for a second one."""

_POLL = SimpleNamespace(
    DefaultSelector=getattr(selectors, "PollSelector", selectors.DefaultSelector),
    EVENT_READ=selectors.EVENT_READ,
    EVENT_WRITE=selectors.EVENT_WRITE,
)
"""kazoo creates a selector for each wait. With epoll that takes up to five system calls, and with poll one."""

_kazoo_log = logging.getLogger("dts.registry.kazoo")
# The client would log each lost connection and each attempt. dts logs an outage once.
_kazoo_log.setLevel(logging.CRITICAL)


class _Connection(ConnectionHandler):  # type: ignore[misc]
    """Limits the time for each reply. kazoo does that only for pings, and sends none while it sends requests.

    It also stores the granted session timeout, and why there is no connection, for example an untrusted certificate.
    """

    client: Kazoo
    _has_other_servers = False
    _last_server: tuple[str, str, int] | None = None
    _last_received_at = 0.0

    @property
    def has_ended(self) -> bool:
        """Return whether its thread has ended. kazoo's own flag is also set before the thread has started."""
        routine = self._connection_routine
        return routine is not None and not routine.is_alive()

    def _expand_client_hosts(self) -> list[Any]:
        """Return the servers to try, in random order. The one that has just failed comes last."""
        servers = super()._expand_client_hosts()
        self._has_other_servers = len(servers) > 1
        return sorted(servers, key=lambda server: server == self._last_server)

    def _reply_timeout(self) -> float:
        """Return how many seconds to wait for a reply before leaving this server: a fraction of the session."""
        fraction = SILENCE_IN_ENSEMBLE if self._has_other_servers else SILENCE_OF_ONLY_SERVER
        return float(fraction * self.client.session_seconds)

    def _connect(self, host: str, address: str, port: int) -> tuple[float, float]:
        """Connect to one server with our time limits. Returns kazoo's timeouts for reading and writing, in ms."""
        self.handler.reply_deadline = math.inf
        self.handler.reply_timeout = self._connect_timeout()
        self._last_server = (host, address, port)
        self._forget_last_transaction_after_outage()
        try:
            read_ms, write_ms = super()._connect(host, address, port)
        except (ConnectionDropped, KazooTimeoutError) as error:
            self.client.connect_error = str(error).removeprefix("socket connection error: ")
            raise
        self.client.connect_error = ""
        self.handler.reply_timeout = self._reply_timeout()
        # Ping an idle connection after as long as we would wait for a reply.
        ping_interval_ms = 1000 * self._reply_timeout()
        # kazoo pings when half of its read timeout has passed, so that timeout must be twice our ping interval.
        return min(read_ms, 2 * ping_interval_ms), write_ms

    def _connect_timeout(self) -> float:
        """Return how many seconds to wait for the server to which we are connecting."""
        if self._has_other_servers and self._last_server is None:
            # This is our first try. Give up early, so that there is time left to try another server.
            return min(FIRST_SERVER_TIMEOUT, self._reply_timeout())
        return self._reply_timeout()

    def _forget_last_transaction_after_outage(self) -> None:
        """Forget the id of the last transaction that we saw (zxid), if no server has replied for a whole session.

        A server silently refuses a client whose zxid is newer than its own. So a server that has lost its data would
        refuse us for ever, while every server accepts the zxid 0. We still read no stale data from a server that
        merely lags, because we make it catch up before we read.
        """
        if time.monotonic() - self._last_received_at > self.client.session_seconds:
            self.client.last_zxid = 0

    def _submit(self, request: Any, timeout: float, xid: int | None = None) -> None:
        """Send a request, and start the time limit for its reply."""
        super()._submit(request, timeout, xid)
        self.handler.expect_reply()

    def _read(self, length: int, timeout: float) -> Any:
        """Read from the server. Any data shows that it is alive, so the deadline for a reply is cleared."""
        data = super()._read(length, timeout)
        self.handler.reply_deadline = math.inf
        self._last_received_at = time.monotonic()
        return data

    def _read_socket(self, read_timeout: float) -> Any:
        """Read and handle all replies that have arrived. Returns the last, which shows kazoo whether to close.

        kazoo would read one reply and then wait for the socket, while further replies are already in the TLS buffer.
        """
        reply = super()._read_socket(read_timeout)
        while reply != CLOSE_RESPONSE and hasattr(self._socket, "pending") and self._socket.pending():
            reply = super()._read_socket(read_timeout)
        if self.client.has_pending_requests:
            # Reading has cleared the deadline, but the server still owes us replies.
            self.handler.expect_reply()
        return reply

    def _invoke(self, timeout: float, request: Any, xid: int | None = None) -> Any:
        """Send a request and wait for its reply. After a connect request, store the granted session timeout."""
        reply = super()._invoke(timeout, request, xid)
        if isinstance(request, Connect):
            connect_reply = reply[0]
            self.client.granted = connect_reply.time_out / 1000
        return reply


class _Handler(SequentialThreadingHandler):  # type: ignore[misc]
    """Opens sockets and waits for them, in the connection's thread."""

    reply_timeout = math.inf
    """In seconds."""
    reply_deadline = math.inf
    """The monotonic time by which the server must send something."""

    def expect_reply(self) -> None:
        """Set the deadline for the server's next reply, unless an earlier one is set."""
        self.reply_deadline = min(self.reply_deadline, time.monotonic() + self.reply_timeout)

    def select(self, readers: list[Any], writers: list[Any], errors: list[Any], timeout: float) -> Any:
        """Wait until a socket is ready. Raises ConnectionDropped if the server's reply is overdue."""
        if not readers:
            return selector_select(readers, writers, errors, timeout, _POLL)
        until_deadline = max(0.0, self.reply_deadline - time.monotonic())
        ready = selector_select(readers, writers, errors, min(timeout, until_deadline), _POLL)
        # kazoo always lists the socket to the server first.
        server_socket = readers[0]
        readable = ready[0]
        # A reply that has arrived counts even after the deadline: the delay may have been a pause of our own process.
        if server_socket not in readable and time.monotonic() >= self.reply_deadline:
            raise ConnectionDropped(f"no answer within {self.reply_timeout:.3g} s")
        return ready

    def create_connection(self, *args: Any, **options: Any) -> Any:
        """Connect, and trust only the CA file if there is one. kazoo would also trust this machine's CAs."""
        # kazoo's own connect timeout is as long as the session timeout, which is too long.
        options["timeout"] = self.reply_timeout
        if not (options.get("use_ssl") and (options["ca"] or options["verify_certs"])):
            return super().create_connection(*args, **options)
        context = connection_context(options["ca"], "DTS_ZOOKEEPER_CA")
        context.check_hostname = options["check_hostname"]
        if options["certfile"]:
            context.load_cert_chain(options["certfile"], options["keyfile"], options["keyfile_password"])
        plain = super().create_connection(*args, **options | {"use_ssl": False})
        return context.wrap_socket(plain, server_hostname=options["hostname"])


class Kazoo(KazooClient):  # type: ignore[misc]
    """A client that reconnects for ever."""

    granted = 0.0
    connect_error = ""

    def __init__(self, hosts: str, seconds: float, access: Mapping[str, Any]) -> None:
        retry_for_ever = {"max_tries": -1, "delay": 0.1, "backoff": 1.5, "max_delay": min(1.0, seconds / 6)}
        super().__init__(
            hosts,
            timeout=seconds,
            connection_retry=retry_for_ever,
            handler=_Handler(),
            logger=_kazoo_log,
            **access,
        )
        self._requested_seconds = seconds
        self._connection: Any = _Connection(self, self._connection.retry_sleeper, logger=_kazoo_log)

    def create_outside(self, path: str) -> Any:
        """Begin to create a node above the chroot. It is open to all users, so that others can have paths below it."""
        pending = self.handler.async_result()
        self._call(Create(path, b"", OPEN_ACL_UNSAFE, 0), pending)
        return pending

    @property
    def session_seconds(self) -> float:
        """The granted session timeout, or the requested one while there is no session."""
        return self.granted or self._requested_seconds

    @property
    def has_pending_requests(self) -> bool:
        return bool(self._pending)

    @property
    def gave_up(self) -> bool:
        """Return whether the connection's thread has ended. While `stop` runs, the answer has no meaning."""
        # Restarting a connection that has not started would wait for its end for ever.
        return bool(self._connection.has_ended)

"""RpcServer: serves calls. Each connection has its own thread, which answers its calls one by one."""

import logging
import select
import socket
import ssl
import threading
from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import partial
from typing import Any

from common.clock import Clock
from common.domain.errors import BadSetting, DtsError, UnknownMethod
from common.domain.rights import Rights
from common.domain.tracing import Caller
from common.process.logs import request_context
from common.process.service import Service
from common.rpc.privacy import EXPOSED_ARGUMENT, is_private
from common.rpc.protocol import (
    ADDRESS_ARGUMENT,
    ADMIN_ARGUMENT,
    HANDSHAKE_TIMEOUT,
    REQUEST_ID_ARGUMENT,
    RIGHTS_ARGUMENT,
    SCOPE_ARGUMENT,
    TOKEN_ARGUMENT,
    TRACEPARENT_ARGUMENT,
    TRACESTATE_ARGUMENT,
    HandshakeFailed,
    decode_request,
    encode_error,
    encode_response,
    encode_stopping,
    server_handshake,
)
from common.rpc.transport import ThreadPerConnection, wrap_socket
from dts_client.dialer import detect_lost_link

ACCEPT_TIMEOUT = 30.0
"""How many seconds one step waits for a connection."""
READ_TIMEOUT = 30.0
"""How long a client may pause in the middle of a message, in seconds."""
MAX_CONNECTIONS = 2_000
"""Further connections are closed."""
SHUTDOWN_TIMEOUT = 5.0
"""How long a shutdown waits for running calls, in seconds."""
SHUTDOWN_NOTICE_SECONDS = 0.2
"""For how many seconds of a shutdown new calls get ProviderStopping, so that clients use another provider."""

log = logging.getLogger("dts.rpc")

Methods = Mapping[str, Callable[[Mapping[str, Any]], Any]]
"""The methods by name. Each gets the arguments of a call and returns a value for JSON."""


class RpcServer(Service):
    """Serves calls of `service` at `listen`, like "127.0.0.1:0", as soon as it is created. Raises BadSetting.

    Clients must know `secret` and, with `tls`, use TLS. `address` is the actual address.
    """

    name = "rpc"

    def __init__(
        self,
        listen: str,
        secret: str,
        service: str,
        methods: Methods,
        clock: Clock,
        *,
        tls: ssl.SSLContext | None = None,
        private_networks: tuple[str, ...] = (),
    ) -> None:
        if not secret:
            raise BadSetting(
                "DTS_RPC_SECRET: is not set; task-managers, task-apis and agents need the same secret. "
                "Make one: export DTS_RPC_SECRET=$(openssl rand -hex 32)"
            )
        self._secret = secret
        self._service = service
        self._methods = methods
        self._clock = clock
        self._tls = tls
        self._private_networks = private_networks
        self._stopping = threading.Event()
        self._running_calls = _RunningCalls()
        host, _, port = listen.rpartition(":")
        try:
            self._server = _Server(self, host.strip("[]") or "127.0.0.1", int(port))
        except (OSError, ValueError) as error:
            raise BadSetting(f"DTS_RPC_LISTEN: can't listen at {listen!r}: {error}") from error
        self.address = f"{self._server.host}:{self._server.port}"
        self._server.open()
        self.interrupt = self._server.interrupt

    def step(self) -> float:
        self._server.accept()
        return 0

    def close(self) -> None:
        self._stopping.set()
        self._clock.wait(threading.Event(), SHUTDOWN_NOTICE_SECONDS)
        if not self._running_calls.wait_until_none(SHUTDOWN_TIMEOUT):
            log.warning("stopped while calls were still running; their callers get no answer")
        self._server.close()

    def after_crash(self) -> None:
        self._server.close()

    def serve_connection(self, accepted: socket.socket) -> None:
        """Authenticate a connection, and answer its calls until it ends."""
        sock = accepted
        try:
            # An idle client whose machine is gone would keep its thread and its connection for ever.
            detect_lost_link(accepted)
            if self._tls:
                # A client without TLS waits for our greeting. It must give up first, because its error names TLS.
                accepted.settimeout(3 * HANDSHAKE_TIMEOUT)
                sock = self._tls.wrap_socket(accepted, server_side=True)
                # The server closes its `clients` at shutdown.
                self._server.clients.add(sock)
            server_handshake(sock, self._secret, self._service)
            exposed = not is_private(sock, self._private_networks)
            connection = wrap_socket(sock, READ_TIMEOUT, handler=partial(self.answer, exposed=exposed))
            connection.serve_all()
        except HandshakeFailed as error:
            log.warning("a connection was refused: %s", error)
        except Exception as error:  # noqa: BLE001
            # Each connection has its own thread, so errors in it affect no other.
            log.warning("a connection was closed: %r", error)
        finally:
            for open_socket in (accepted, sock):
                self._server.clients.discard(open_socket)
                open_socket.close()

    def answer(self, method: str, body: bytes, *, exposed: bool = False) -> bytes:
        """Run one call and return its encoded value or error. `exposed`: whether others can read the connection."""
        if self._stopping.is_set():
            return encode_stopping()
        with self._running_calls:
            try:
                response = self._run_call(method, body, exposed=exposed)
            except DtsError as error:
                response = encode_error(error)
            except Exception as error:
                # The outermost handler: a bug in one call must not end the connection, nor show its details to clients.
                log.exception("%s failed", method)
                response = encode_error(error)
        return response

    def _run_call(self, method: str, body: bytes, *, exposed: bool) -> bytes:
        """Run the named method on behalf of the request's original caller, and return its encoded value.

        `exposed` is True if others on the network could eavesdrop on the connection.
        """
        handler = self._methods.get(method)
        if handler is None:
            raise UnknownMethod.lacking(method)
        arguments = decode_request(body)
        caller = _pop_caller(arguments, connection_exposed=exposed)
        request_id = str(arguments.pop(REQUEST_ID_ARGUMENT, ""))
        with request_context(request_id, caller):
            return encode_response(handler(arguments))


def _pop_caller(arguments: dict[str, Any], *, connection_exposed: bool) -> Caller:
    """Remove the arguments that describe the original caller (address, trace, rights), and return that caller."""
    # "Exposed" means that others on the network could eavesdrop on the request.
    earlier_hop_exposed = bool(arguments.pop(EXPOSED_ARGUMENT, False))
    is_admin = arguments.pop(ADMIN_ARGUMENT, False) is True
    address = str(arguments.pop(ADDRESS_ARGUMENT, ""))
    traceparent = str(arguments.pop(TRACEPARENT_ARGUMENT, ""))
    tracestate = str(arguments.pop(TRACESTATE_ARGUMENT, ""))
    token_id = str(arguments.pop(TOKEN_ARGUMENT, ""))
    caller = Caller(address, exposed=earlier_hop_exposed or connection_exposed, admin=is_admin, token_id=token_id)
    caller = caller.in_trace(traceparent, tracestate)
    if RIGHTS_ARGUMENT not in arguments:
        return caller
    rights = Rights.of(arguments.pop(RIGHTS_ARGUMENT))
    projects = arguments.pop(SCOPE_ARGUMENT)
    scope = None if projects is None else frozenset(projects)
    return replace(caller, rights=rights, scope=scope)


class _RunningCalls:
    """Counts the calls that are inside its `with` block."""

    def __init__(self) -> None:
        self._count = 0
        self._changed = threading.Condition()

    def __enter__(self) -> None:
        with self._changed:
            self._count += 1

    def __exit__(self, *_: object) -> None:
        with self._changed:
            self._count -= 1
            self._changed.notify_all()

    def wait_until_none(self, seconds: float) -> bool:
        """Wait up to `seconds` until no call is running, and return whether none is."""
        with self._changed:
            return self._changed.wait_for(lambda: self._count == 0, seconds)


class _Server(ThreadPerConnection):
    """Accepts the connections of an RpcServer, up to MAX_CONNECTIONS at once."""

    def __init__(self, owner: RpcServer, host: str, port: int) -> None:
        super().__init__(owner.serve_connection, host, port)
        self._wakeup_reader, self._wakeup_writer = socket.socketpair()

    def interrupt(self) -> None:
        """End the wait of `accept`, now and from now on. Thread-safe."""
        self._wakeup_writer.close()

    def close(self) -> None:
        super().close()
        self._wakeup_writer.close()
        self._wakeup_reader.close()

    def accept(self) -> None:
        """Accept a connection. Waits for up to ACCEPT_TIMEOUT."""
        poller = select.poll()
        for source in (self.listener, self._wakeup_reader):
            poller.register(source, select.POLLIN)
        readable = dict(poller.poll(1000 * ACCEPT_TIMEOUT))
        if self.listener.fileno() not in readable:
            return
        try:
            sock, _ = self.listener.accept()
        except TimeoutError:
            return
        if len(self.clients) >= MAX_CONNECTIONS:
            log.warning("too many connections: %d are open, and a new one was closed", MAX_CONNECTIONS)
            sock.close()
            return
        self.start_thread(sock)

"""rpyc's connection and server, reduced to calls that carry plain values.

rpyc can share references to objects, look up attributes, unpickle data and recreate exceptions. All of this is
switched off here, for every client. https://rpyc.readthedocs.io/en/latest/docs/security.html

No other file uses private parts of rpyc. tests/house/test_private_parts.py lists them.
"""

import logging
import select
import socket
import ssl
import time
from collections.abc import Callable
from typing import Any, TypeVar

import rpyc
from rpyc.core import consts
from rpyc.core.channel import Channel
from rpyc.core.stream import SocketStream
from rpyc.lib import Timeout
from rpyc.utils.server import ThreadedServer

CALL_REQUEST_TYPE = 64
"""The number of the request. Those of rpyc are lower."""
MAX_FRAME_BYTES = 128 * 1_048_576
"""The largest message, in bytes. A thousand submissions of usual size take a thousandth of it."""

T = TypeVar("T")
Handler = Callable[[str, bytes], bytes]

_quiet = logging.getLogger("dts.rpc.connections")
# rpyc logs each connection.
_quiet.setLevel(logging.CRITICAL)


class ProtocolError(Exception):
    """The other side sent something other than plain values. The connection can't be used any more."""


class ValueConnection(rpyc.Connection):  # type: ignore[misc]  # rpyc has no types
    """One side of the connection. One thread may use it at a time. Its root answers calls, or is None."""

    def call(self, method: str, body: bytes, timeout: float) -> bytes:
        """Call the other side's `method`.

        Raises EOFError if the connection broke, TimeoutError after `timeout` seconds, and ProtocolError. Then the call
        may have run, and the connection must be closed.
        """
        result = self.async_request(CALL_REQUEST_TYPE, method, body)
        # The result's own time limit would follow the wall clock, which can jump.
        if not self.serve(timeout):
            raise TimeoutError
        if not (result.ready and isinstance(answer := result.value, bytes)):
            raise ProtocolError("the message is not a valid answer to this call")
        return answer

    def has_input(self) -> bool:
        """Return whether data has arrived, or the other side has closed. Raises EOFError if this side is closed."""
        return bool(self._channel.poll(0))

    def close(self) -> None:
        """Close at once, without a message to the other side, which may not respond any more."""
        if not self.closed:
            self._cleanup()

    @classmethod
    def _request_handlers(cls) -> dict[int, Callable[..., Any]]:
        return {CALL_REQUEST_TYPE: cls._answer}

    def _answer(self, method: Any, body: Any) -> bytes:
        if not (isinstance(method, str) and isinstance(body, bytes) and self._local_root):
            raise ProtocolError("a call must have a method and bytes")
        answer: bytes = self._local_root.answer(method, body)
        return answer

    def _box(self, obj: Any) -> Any:
        return consts.LABEL_VALUE, obj

    def _unbox(self, package: Any) -> Any:
        label, value = package
        if label != consts.LABEL_VALUE:
            raise ProtocolError("only plain values are accepted")
        return value

    def _box_exc(self, typ: Any, val: Any, tb: Any) -> Any:
        return "refused"

    def _unbox_exc(self, raw: Any) -> Any:
        return ProtocolError("the other side refused the request")


class CallHandler:
    """Answers calls: the root of a ValueConnection."""

    def __init__(self, handler: Handler) -> None:
        self.answer = handler

    def on_disconnect(self, _: Any) -> None:
        """Do nothing: a connection has no state."""


def wrap_socket(sock: socket.socket, io_timeout: float, handler: Handler | None = None) -> ValueConnection:
    """Create a connection from a socket. It is closed if a message is interrupted for `io_timeout` seconds."""
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    root = CallHandler(handler or _refuse)
    # With `bind_threads`, which the variable RPYC_BIND_THREADS would switch on, messages have another format.
    config = {"logger": None, "bind_threads": False}
    return ValueConnection(root, _BoundedChannel(_TimeoutStream(sock, io_timeout)), config)


def _refuse(_: str, __: bytes) -> bytes:
    raise ProtocolError("this end of the connection serves no RPC methods")


_WANTS: dict[type[Exception], int] = {ssl.SSLWantReadError: select.POLLIN, ssl.SSLWantWriteError: select.POLLOUT}
"""Errors by which TLS asks to wait for the socket."""


class _TimeoutStream(SocketStream):  # type: ignore[misc]  # rpyc has no types
    """A stream with a time limit for the rest of a message.

    Each use of the socket can give the processor to another thread. So one read takes all data that is there, and the
    socket is non-blocking, because Python otherwise checks before each use whether it is ready.
    """

    def __init__(self, sock: socket.socket, io_timeout: float) -> None:
        super().__init__(sock)
        sock.setblocking(False)
        self._timeout = io_timeout
        self._ahead = b""
        """Data that was read together with the previous message."""

    def poll(self, timeout: float | Timeout | None) -> bool:
        # TLS may have decrypted more than was read. The socket itself has no data then.
        here = self._ahead or (isinstance(self.sock, ssl.SSLSocket) and self.sock.pending())
        return bool(here) or self._wait(select.POLLIN, timeout.timeleft() if isinstance(timeout, Timeout) else timeout)

    def _wait(self, ready: int, seconds: float | None) -> bool:
        if (descriptor := self.sock.fileno()) < 0:
            raise EOFError("the connection is closed")
        there = select.poll()
        there.register(descriptor, ready)
        return bool(there.poll(None if seconds is None else max(0.0, seconds) * 1000))

    def read(self, count: int) -> bytes:
        until, parts, got = time.monotonic() + self._timeout, [self._ahead], len(self._ahead)
        while got < count:
            more = self._call_when_ready(lambda: self.sock.recv(self.MAX_IO_CHUNK), select.POLLIN, until)
            if not more:
                self.close()
                raise EOFError("the other side closed the connection")
            parts.append(more)
            got += len(more)
        data = b"".join(parts)
        self._ahead = data[count:]
        return data[:count]

    def write(self, data: bytes) -> None:
        rest = memoryview(data)
        while rest:
            piece, until = rest[: self.MAX_IO_CHUNK], time.monotonic() + self._timeout
            rest = rest[self._call_when_ready(lambda piece=piece: self.sock.send(piece), select.POLLOUT, until) :]  # type: ignore[misc]

    def _call_when_ready(self, act: Callable[[], T], ready: int, until: float) -> T:
        """Call `act` as soon as the socket is `ready`. Raises EOFError if that takes too long."""
        while True:
            try:
                return act()
            except (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError) as error:
                if self._wait(_WANTS.get(type(error), ready), until - time.monotonic()):
                    continue
                reason = "the rest of a message did not arrive, or was not accepted, in time"
            except OSError as error:
                reason = str(error)
            self.close()
            raise EOFError(reason)


class _BoundedChannel(Channel):  # type: ignore[misc]  # rpyc has no types
    """A channel with a limit for the size of messages, and without compression."""

    def __init__(self, stream: SocketStream) -> None:
        super().__init__(stream, compress=False)

    def recv(self) -> bytes:
        length, packed = self.FRAME_HEADER.unpack(self.stream.read(self.FRAME_HEADER.size))
        if packed or length > MAX_FRAME_BYTES:
            self.close()
            raise EOFError(f"refused a message of {length} bytes{', compressed' if packed else ''}")
        data: bytes = self.stream.read(length + len(self.FLUSHER))
        return data[: -len(self.FLUSHER)]


class ThreadPerConnection(ThreadedServer):  # type: ignore[misc]  # rpyc has no types
    """rpyc's server, which calls `serve` in a new thread for each connection. Internal."""

    def __init__(self, serve: Callable[[socket.socket], None], host: str, port: int) -> None:
        self._authenticate_and_serve_client = serve
        super().__init__(CallHandler(_refuse), host, ipv6=":" in host, port=port, auto_register=False, logger=_quiet)

    def open(self) -> None:
        """Start to accept connections."""
        self._listen()

    def start_thread(self, accepted: socket.socket) -> None:
        """Start to serve a connection."""
        self.clients.add(accepted)
        self._accept_method(accepted)

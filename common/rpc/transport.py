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
from contextlib import suppress
from functools import partial
from typing import Any

import rpyc
from rpyc.core import consts
from rpyc.core.channel import Channel
from rpyc.core.stream import SocketStream
from rpyc.lib import Timeout, spawn
from rpyc.utils.server import ThreadedServer

CALL_REQUEST_TYPE = 64
"""The request types of rpyc itself have lower numbers."""
MAX_FRAME_BYTES = 128 * 1_048_576
"""A thousand submissions of usual size take a thousandth of it."""
_TCP_NOTSENT_LOWAT = getattr(socket, "TCP_NOTSENT_LOWAT", 25)
"""The Python of conda lacks this name. The number is that of Linux."""
PIECE_BYTES = 16_384
"""The time limit applies to each piece of a message, so that a large message also crosses a slow link."""

Handler = Callable[[str, bytes], bytes]

_rpyc_log = logging.getLogger("dts.rpc.connections")
# rpyc logs each connection.
_rpyc_log.setLevel(logging.CRITICAL)


class ProtocolError(Exception):
    """The other side sent something other than plain values. The connection can't be used any more."""


class ValueConnection(rpyc.Connection):  # type: ignore[misc]  # rpyc has no types
    """One side of the connection. One thread may use it at a time. Its root answers calls."""

    def __init__(self, root: CallHandler, channel: Channel, config: dict[str, Any]) -> None:
        super().__init__(root, channel, config)
        self._answer = root.answer
        self._stream = channel.stream

    def call(self, method: str, body: bytes, timeout: float) -> bytes:
        """Send one call to the other side, wait for its reply, and return the reply's bytes.

        Raises EOFError if the connection broke, TimeoutError after `timeout` seconds, and ProtocolError. Then the call
        may have run, and the connection must be closed.
        """
        future = self.async_request(CALL_REQUEST_TYPE, method, body)
        # rpyc's `serve` receives one message, which completes the future. We don't wait on the future itself,
        # because its timeout uses the wall clock, which can jump.
        has_received_message = self.serve(timeout)
        if not has_received_message:
            raise TimeoutError
        reply = future.value if future.ready else None
        if not isinstance(reply, bytes):
            raise ProtocolError("the message is not a valid answer to this call")
        return reply

    def has_input(self) -> bool:
        """Return whether data has arrived, or the other side has closed. Raises EOFError if this side is closed."""
        return bool(self._stream.poll(0))

    def close(self) -> None:
        """Close at once, without a message to the other side, which may not respond any more."""
        # rpyc would say goodbye and wait for a reply. It skips that if the stream is closed.
        self._stream.close()
        super().close()

    @classmethod
    def _request_handlers(cls) -> dict[int, Callable[..., Any]]:
        """Replace rpyc's table of request types, so that a plain call is the only one."""
        return {CALL_REQUEST_TYPE: cls._serve_call}

    def _serve_call(self, method: Any, body: Any) -> bytes:
        """Pass an incoming call to this side's CallHandler, and return its encoded reply."""
        if not (isinstance(method, str) and isinstance(body, bytes)):
            raise ProtocolError("a call must have a method and bytes")
        return self._answer(method, body)

    def _box(self, obj: Any) -> Any:
        """Pack an object for sending: always by value, where rpyc might send a reference to it."""
        return consts.LABEL_VALUE, obj

    def _unbox(self, package: Any) -> Any:
        """Unpack a received value. Refuses references to remote objects, which rpyc would accept."""
        label, value = package
        if label != consts.LABEL_VALUE:
            raise ProtocolError("only plain values are accepted")
        return value

    def _box_exc(self, typ: Any, val: Any, tb: Any) -> Any:
        """Pack an exception for sending, without its class, text or traceback."""
        return "refused"

    def _unbox_exc(self, raw: Any) -> Any:
        """Return a ProtocolError for any received exception, where rpyc would recreate its class."""
        return ProtocolError("the other side refused the request")


class CallHandler:
    """Answers calls: the root of a ValueConnection."""

    def __init__(self, handler: Handler) -> None:
        self.answer = handler

    def on_disconnect(self, _: Any) -> None:
        """Do nothing: a connection has no state."""


def wrap_socket(sock: socket.socket, io_timeout: float, handler: Handler | None = None) -> ValueConnection:
    """Return an RPC connection over a socket. Incoming calls go to `handler`; without one, they are refused.

    The connection is closed if a message is interrupted for `io_timeout` seconds.
    """
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    # Otherwise the kernel accepts a large call at once, and the time for its answer runs while it is still being sent.
    with suppress(OSError):
        sock.setsockopt(socket.IPPROTO_TCP, _TCP_NOTSENT_LOWAT, PIECE_BYTES)
    root = CallHandler(handler or _refuse_call)
    # With `bind_threads`, which the variable RPYC_BIND_THREADS would switch on, messages have another format.
    config = {"logger": None, "bind_threads": False}
    channel = _BoundedChannel(_TimeoutStream(sock, io_timeout))
    return ValueConnection(root, channel, config)


def _refuse_call(_: str, __: bytes) -> bytes:
    raise ProtocolError("this end of the connection serves no RPC methods")


_EVENT_BY_TLS_ERROR: dict[type[Exception], int] = {
    ssl.SSLWantReadError: select.POLLIN,
    ssl.SSLWantWriteError: select.POLLOUT,
}


class _TimeoutStream(SocketStream):  # type: ignore[misc]  # rpyc has no types
    """A stream with a time limit for each piece of a message.

    Each use of the socket can give the processor to another thread. So one read takes all data that is there, and the
    socket is non-blocking, because Python otherwise checks before each use whether it is ready.
    """

    def __init__(self, sock: socket.socket, io_timeout: float) -> None:
        super().__init__(sock)
        sock.setblocking(False)
        self._timeout = io_timeout
        self._buffer = b""
        """Data that was read together with the previous message."""

    def poll(self, timeout: float | Timeout | None) -> bool:
        """Wait up to `timeout` until there is data to read, and return whether there is."""
        if self._buffer:
            return True
        # TLS may have decrypted more than was read. The socket itself has no data then.
        if isinstance(self.sock, ssl.SSLSocket) and self.sock.pending():
            return True
        seconds = timeout.timeleft() if isinstance(timeout, Timeout) else timeout
        return self._wait_for_event(select.POLLIN, seconds)

    def _wait_for_event(self, event: int, seconds: float | None) -> bool:
        """Wait up to `seconds` (None: for ever) for POLLIN or POLLOUT, and return whether it has occurred."""
        descriptor = self.sock.fileno()
        if descriptor < 0:
            raise EOFError("the connection is closed")
        poller = select.poll()
        poller.register(descriptor, event)
        milliseconds = None if seconds is None else max(0.0, seconds) * 1000
        return bool(poller.poll(milliseconds))

    def read(self, count: int) -> bytes:
        """Return exactly `count` bytes, and keep any further received bytes for the next read."""
        deadline = time.monotonic() + self._timeout
        chunks = [self._buffer]
        received = len(self._buffer)
        end_of_piece = received + PIECE_BYTES
        while received < count:
            chunk = self._call_when_ready(lambda: self.sock.recv(self.MAX_IO_CHUNK), select.POLLIN, deadline)
            if not chunk:
                self.close()
                raise EOFError("the other side closed the connection")
            chunks.append(chunk)
            received += len(chunk)
            if received >= end_of_piece:
                end_of_piece = received + PIECE_BYTES
                deadline = time.monotonic() + self._timeout
        data = b"".join(chunks)
        self._buffer = data[count:]
        return data[:count]

    def write(self, data: bytes) -> None:
        """Send all of the data. The time limit applies to each chunk."""
        unsent = memoryview(data)
        while unsent:
            chunk = unsent[: self.MAX_IO_CHUNK]
            deadline = time.monotonic() + self._timeout
            sent = self._call_when_ready(partial(self.sock.send, chunk), select.POLLOUT, deadline)
            unsent = unsent[sent:]

    def _call_when_ready[T](self, socket_call: Callable[[], T], event: int, deadline: float) -> T:
        """Return the result of a non-blocking socket call. While it would block, wait for `event` and try again.

        Closes the stream and raises EOFError if the call fails, or if the monotonic `deadline` passes.
        """
        while True:
            try:
                return socket_call()
            except (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError) as error:
                # TLS may need to write in order to read, and the reverse.
                needed_event = _EVENT_BY_TLS_ERROR.get(type(error), event)
                if self._wait_for_event(needed_event, deadline - time.monotonic()):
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
        """Read one message: a header with its length, then its bytes. Refuses a large or compressed one."""
        length, compressed = self.FRAME_HEADER.unpack(self.stream.read(self.FRAME_HEADER.size))
        if compressed or length > MAX_FRAME_BYTES:
            self.close()
            raise EOFError(f"refused a message of {length} bytes{', compressed' if compressed else ''}")
        # rpyc ends each message with FLUSHER, a newline.
        data: bytes = self.stream.read(length + len(self.FLUSHER))
        return data[: -len(self.FLUSHER)]


class ThreadPerConnection(ThreadedServer):  # type: ignore[misc]  # rpyc has no types
    """rpyc's server, which calls `serve` in a new thread for each connection."""

    def __init__(self, serve: Callable[[socket.socket], None], host: str, port: int) -> None:
        self._serve = serve
        super().__init__(
            CallHandler(_refuse_call), host, ipv6=":" in host, port=port, auto_register=False, logger=_rpyc_log
        )

    def open(self) -> None:
        """Start to accept connections."""
        self.listener.listen(self.backlog)

    def start_thread(self, accepted: socket.socket) -> None:
        """Serve an accepted connection in a new thread."""
        self.clients.add(accepted)
        spawn(self._serve, accepted)

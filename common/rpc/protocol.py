"""The protocol of RPC connections: both sides prove who they are, then they exchange plain values as JSON.

    server → client    "DTSRPC", the version, 32 random bytes s
    client → server    "DTSRPC", the version, 32 random bytes c, HMAC(secret, "client", service, s, c)
    server → client    HMAC(secret, "server", service, c, s); or it closes the connection to refuse
    client → server    a call: a method's name and its arguments
    server → client    the value, or an error of dts by its name; and so on

Each proof covers the random bytes of both sides, so it can't be replayed, and the secret is never sent. The calls are
encrypted only if the connection uses TLS, which starts before all this.

rpyc can share references to objects, look up attributes, unpickle data and recreate exceptions. All of this is
switched off here, for every client. https://rpyc.readthedocs.io/en/latest/docs/security.html
"""

import hmac
import secrets
import select
import socket
import ssl
import time
from collections.abc import Callable
from contextlib import closing, suppress
from typing import Any, TypeVar

import rpyc
from pydantic_core import PydanticSerializationError, from_json, to_json
from rpyc.core import brine, consts
from rpyc.core.channel import Channel
from rpyc.core.stream import SocketStream
from rpyc.lib import Timeout

from common.domain import errors
from common.domain.errors import DtsError, Unanswered, Unavailable
from common.domain.phrases import decode_phrases, encode_phrases, phrases_in, with_phrases
from common.domain.tracing import caller
from common.process.logs import request
from dts_client.bundle_format import InvalidBundle

CALL = 64
"""The number of the request. Those of rpyc are lower."""
MAX_FRAME = 128 * 1_048_576
"""The largest message, in bytes. A thousand submissions of usual size take a thousandth of it."""

T = TypeVar("T")
Handler = Callable[[str, bytes], bytes]
REMOTE_ERRORS: tuple[type[DtsError], ...] = (
    errors.InvalidTask,
    errors.InvalidSchedule,
    errors.InvalidWorkflow,
    errors.InvalidJob,
    errors.InvalidCalendar,
    InvalidBundle,
    errors.NeedsAdmin,
    errors.QueueFull,
    errors.BadMessage,
    errors.UnsafeServer,
    errors.CorruptTask,
    errors.Unready,
    errors.Unanswered,
    errors.Unavailable,
    errors.Rejected,
)
"""Errors that can be sent; the first matching class is used. Others become Unanswered: the call may have run."""
_BY_NAME = {kind.__name__: kind for kind in REMOTE_ERRORS}
UNKNOWN_METHOD = "unknown method"
"""How the text of an UnknownMethod begins. It is sent as Rejected, because released versions know no other name."""

REQUEST = "request"
"""The argument with the id of the request that caused the call."""
ADDRESS = "address"
"""The argument with the address where that request came from."""
ADMIN = "callerIsAdmin"
"""The argument that says that this request came from an admin."""
TRACE = "traceparent"
"""The argument with the trace to which it belongs."""
TRACE_STATE = "tracestate"
"""The argument with the data of tracing vendors for that trace."""
IDS = "ids"
"""The field of an answer with the ids of its messages (common.domain.phrases)."""
MAGIC = b"DTSRPC"
VERSION = 1
NONCE = 32
PROOF = 32
WITHIN = 3.0
"""The time limit for each step of the proofs, in seconds."""


class HandshakeFailed(Exception):
    """The other side does not know the secret, uses another version, or does not use this protocol."""


def server_handshake(sock: socket.socket, secret: str, service: str) -> None:
    """Authenticate a client. Raises HandshakeFailed, or OSError if the connection breaks."""
    own = secrets.token_bytes(NONCE)
    sock.settimeout(WITHIN)
    sock.sendall(_greeting(own))
    theirs = _read_greeting(sock)
    proof = _read(sock, PROOF)
    if not hmac.compare_digest(proof, _proof(secret, b"client", service, own, theirs)):
        raise HandshakeFailed("it does not know the secret (DTS_RPC_SECRET)")
    sock.sendall(_proof(secret, b"server", service, theirs, own))


def client_handshake(sock: socket.socket, secret: str, service: str) -> None:
    """Authenticate at a server. Raises HandshakeFailed, or OSError if the connection breaks.

    No call was sent in either case.
    """
    sock.settimeout(WITHIN)
    theirs = _read_greeting(sock)
    own = secrets.token_bytes(NONCE)
    sock.sendall(_greeting(own) + _proof(secret, b"client", service, theirs, own))
    if not hmac.compare_digest(_read(sock, PROOF), _proof(secret, b"server", service, own, theirs)):
        raise HandshakeFailed("it does not know the secret (DTS_RPC_SECRET)")


def dial(address: str, secret: str, service: str, tls: ssl.SSLContext | None = None) -> socket.socket:
    """Connect to "host:port" and authenticate. Raises Unavailable, because no call was sent yet.

    With `tls`, the server must also have a valid certificate for this host.
    """
    host, _, port = address.rpartition(":")
    host = host.strip("[]")
    try:
        sock = socket.create_connection((host, int(port)), WITHIN)
    except (OSError, ValueError) as error:
        raise Unavailable(f"can't reach {address}: {error}") from error
    try:
        if tls:
            sock = tls.wrap_socket(sock, server_hostname=host)
        client_handshake(sock, secret, service)
    except (OSError, HandshakeFailed) as error:
        sock.close()
        raise Unavailable(f"{address} can't be trusted: {error}") from error
    except BaseException:
        sock.close()
        raise
    return sock


def _greeting(nonce: bytes) -> bytes:
    return MAGIC + VERSION.to_bytes(2, "big") + nonce


def _read_greeting(sock: socket.socket) -> bytes:
    magic = _read(sock, len(MAGIC))
    if magic != MAGIC:
        raise HandshakeFailed("it does not use the RPC protocol of dts")
    version = int.from_bytes(_read(sock, 2), "big")
    if version != VERSION:
        raise HandshakeFailed(f"it uses version {version} of the RPC protocol; this version of dts uses {VERSION}")
    return _read(sock, NONCE)


def _read(sock: socket.socket, count: int) -> bytes:
    data = b""
    while len(data) < count:
        part = sock.recv(count - len(data))
        if not part:
            raise HandshakeFailed("it closed the connection: another secret (DTS_RPC_SECRET), or another version")
        data += part
    return data


def _proof(secret: str, side: bytes, service: str, first: bytes, second: bytes) -> bytes:
    return hmac.digest(secret.encode(), b"\0".join([side, service.encode(), first, second]), "sha256")


class ProtocolError(Exception):
    """The other side sent something other than plain values. The connection can't be used any more."""


class ValueConnection(rpyc.Connection):  # type: ignore[misc]  # rpyc has no types
    """One side of the connection. One thread may use it at a time. Its root answers calls, or is None.

    `ask` and `serve_all` leave out rpyc's locks and callbacks for shared connections, which cost more than most calls.
    """

    def ask(self, method: str, body: bytes, within: float) -> bytes:
        """Call the other side's `method`.

        Raises EOFError if the connection broke, TimeoutError after `within` seconds, and ProtocolError. Then the call
        may have run, and the connection must be closed.
        """
        number = self._get_seq_id()
        self._send(consts.MSG_REQUEST, number, (CALL, self._box((method, body))))
        kind, answered, package = self._receive(within)
        if kind == consts.MSG_EXCEPTION:
            raise self._unbox_exc(package)
        if (kind, answered) != (consts.MSG_REPLY, number):
            raise ProtocolError("the message is not the answer to this call")
        answer = self._unbox(package)
        if not isinstance(answer, bytes):
            raise ProtocolError("the answer is not bytes")
        return answer

    def serve_all(self) -> None:
        """Answer calls until the connection ends. Raises ProtocolError."""
        with closing(self), suppress(EOFError):
            while True:
                kind, number, call = self._receive(None)
                if kind != consts.MSG_REQUEST:
                    raise ProtocolError("the message is not a call")
                self._dispatch_request(number, call)

    def _receive(self, within: float | None) -> tuple[int, Any, Any]:
        """Return the kind, the number and the content of the next message."""
        if not self._channel.poll(within):
            raise TimeoutError
        data = self._channel.recv()
        number, content = brine.load(data[1:])
        return data[0], number, content

    def close(self) -> None:
        """Close at once, without a message to the other side, which may not respond any more."""
        if not self.closed:
            self._cleanup()

    @classmethod
    def _request_handlers(cls) -> dict[int, Callable[..., Any]]:
        return {CALL: cls._answer}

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

    def __init__(self, answer: Handler) -> None:
        self.answer = answer

    def on_disconnect(self, _: Any) -> None:
        """Do nothing: a connection has no state."""


def connection(sock: socket.socket, patience: float, answer: Handler | None = None) -> ValueConnection:
    """Create a connection from a socket. It is closed if a message is interrupted for `patience` seconds."""
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    root = CallHandler(answer or _refuse)
    return ValueConnection(root, _BoundedChannel(_TimeoutStream(sock, patience)), {"logger": None})


def _refuse(_: str, __: bytes) -> bytes:
    raise ProtocolError("this side has no methods")


_WANTS: dict[type[Exception], int] = {ssl.SSLWantReadError: select.POLLIN, ssl.SSLWantWriteError: select.POLLOUT}
"""Errors by which TLS asks to wait for the socket."""


class _TimeoutStream(SocketStream):  # type: ignore[misc]  # rpyc has no types
    """A stream with a time limit for the rest of a message.

    Each use of the socket can give the processor to another thread. So one read takes all data that is there, and the
    socket is non-blocking, because Python otherwise checks before each use whether it is ready.
    """

    def __init__(self, sock: socket.socket, patience: float) -> None:
        super().__init__(sock)
        sock.setblocking(False)
        self._timeout = patience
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
            more = self._turn(lambda: self.sock.recv(self.MAX_IO_CHUNK), select.POLLIN, until)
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
            rest = rest[self._turn(lambda piece=piece: self.sock.send(piece), select.POLLOUT, until) :]  # type: ignore[misc]

    def _turn(self, act: Callable[[], T], ready: int, until: float) -> T:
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
        if packed or length > MAX_FRAME:
            self.close()
            raise EOFError(f"refused a message of {length} bytes{', compressed' if packed else ''}")
        data: bytes = self.stream.read(length + len(self.FLUSHER))
        return data[: -len(self.FLUSHER)]


class ProviderStopping(Unavailable):
    """The provider is stopping and did not run the call. Another provider can be tried."""


class InvalidResponse(Unanswered):
    """An invalid answer."""


def encode_request(arguments: dict[str, Any]) -> bytes:
    """Encode the arguments of a call, with the current request id, its address and its trace."""
    who = caller.get()
    about = {REQUEST: request.get(), ADDRESS: who.address, TRACE: who.traceparent, TRACE_STATE: who.tracestate}
    return to_json({**arguments, **{name: value for name, value in {**about, ADMIN: who.admin}.items() if value}})


def decode_request(body: bytes) -> dict[str, Any]:
    """Decode the arguments of a call. Raises BadMessage."""
    try:
        read = from_json(body)
    except ValueError as error:
        raise errors.BadMessage(f"not JSON: {error}") from error
    if not isinstance(read, dict):
        raise errors.BadMessage("the arguments of a call are a JSON object")
    return read


def encode_response(value: Any) -> bytes:
    """Encode the value of an answer."""
    try:
        return to_json(_with_ids({"value": value}), inf_nan_mode="constants")
    except PydanticSerializationError as error:
        raise TypeError(f"the answer can't be written as JSON: {error}") from error


def encode_stopping() -> bytes:
    """Encode the answer of a provider that is stopping."""
    return to_json({"error": ProviderStopping.__name__, "text": "it is stopping"})


def encode_error(error: Exception) -> bytes:
    """Encode an error as an answer."""
    for kind in REMOTE_ERRORS:
        if isinstance(error, kind):
            return to_json(_with_ids({"error": kind.__name__, "text": str(error)}))
    return to_json({"error": Unanswered.__name__, "text": "internal error; see its log"})


def _with_ids(answer: dict[str, Any]) -> dict[str, Any]:
    ids = encode_phrases(phrases_in(answer))
    return answer | {IDS: ids} if ids else answer


def decode_response(body: bytes, who: str) -> Any:
    """Return the value of a response from `who`. Raises the error in it, ProviderStopping or InvalidResponse."""
    try:
        read = from_json(body)
    except ValueError as error:
        raise InvalidResponse(f"{who} sent an invalid answer: {error}") from error
    if isinstance(read, dict) and IDS in read:
        read = with_phrases(read, decode_phrases(read[IDS]))
    if isinstance(read, dict) and "value" in read:
        return read["value"]
    if isinstance(read, dict) and isinstance(read.get("error"), str):
        text = str(read.get("text", ""))
        if read["error"] == ProviderStopping.__name__:
            raise ProviderStopping(f"{who} is stopping")
        if text.startswith(UNKNOWN_METHOD):
            raise errors.UnknownMethod(text)
        raise _BY_NAME.get(read["error"], Unanswered)(text)
    raise InvalidResponse(f"{who} sent an invalid answer: neither a value nor an error")

"""The protocol of RPC connections: both sides authenticate, then they exchange plain values as JSON.

    server → client    "DTSRPC", the version, 32 random bytes s
    client → server    "DTSRPC", the version, 32 random bytes c, HMAC(secret, "client", service, s, c)
    server → client    HMAC(secret, "server", service, c, s); or it closes the connection to refuse
    client → server    a call: a method's name and its arguments
    server → client    the value, or an error of dts by its name; and so on

Each proof covers the random bytes of both sides, so it can't be replayed, and the secret is never sent. The calls are
encrypted only if the connection uses TLS, which starts before all this. transport.py sends them with rpyc.
"""

import hmac
import secrets
import socket
import ssl
import time
from typing import Any

from pydantic_core import PydanticSerializationError, from_json, to_json

from common.domain import errors
from common.domain.errors import DtsError, Unanswered, Unavailable
from common.domain.tracing import caller
from common.process.logs import request
from common.text.phrases import decode_phrases, encode_phrases, phrases_in, with_phrases
from dts_client.bundle_format import InvalidBundle
from dts_client.dialer import detect_lost_link

REMOTE_ERRORS: tuple[type[DtsError], ...] = (
    errors.InvalidTask,
    errors.InvalidSchedule,
    errors.InvalidWorkflow,
    errors.InvalidJob,
    errors.InvalidCalendar,
    errors.InvalidProject,
    InvalidBundle,
    errors.NeedsAdmin,
    errors.NeedsProject,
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

REQUEST_ID_ARGUMENT = "request"
"""The argument with the id of the request that caused the call."""
ADDRESS_ARGUMENT = "address"
"""The argument with the address where that request came from."""
ADMIN_ARGUMENT = "callerIsAdmin"
"""The argument that says that this request came from an admin."""
RIGHTS_ARGUMENT, SCOPE_ARGUMENT = "callerRights", "callerScope"
"""The arguments with the roles of a caller who has projects, and with the projects of this call."""
TRACEPARENT_ARGUMENT = "traceparent"
"""The argument with the trace to which it belongs."""
TRACESTATE_ARGUMENT = "tracestate"
"""The argument with the data of tracing vendors for that trace."""
PHRASE_IDS_FIELD = "ids"
"""The field of an answer with the ids of its messages (common.text.phrases)."""
MAGIC = b"DTSRPC"
VERSION = 1
NONCE_BYTES = 32
HMAC_BYTES = 32
HANDSHAKE_TIMEOUT = 3.0
"""The time limit for each step of the handshake, in seconds."""


class HandshakeFailed(Exception):
    """The other side does not know the secret, uses another version, or does not use this protocol."""


class _Closed(HandshakeFailed):
    """The other side has closed the connection during the handshake."""


def server_handshake(sock: socket.socket, secret: str, service: str) -> None:
    """Authenticate a client. Raises HandshakeFailed, or OSError if the connection breaks."""
    own = secrets.token_bytes(NONCE_BYTES)
    sock.settimeout(HANDSHAKE_TIMEOUT)
    sock.sendall(_greeting(own))
    theirs = _read_greeting(sock)
    proof = _read(sock, HMAC_BYTES)
    if not hmac.compare_digest(proof, _proof(secret, b"client", service, own, theirs)):
        raise HandshakeFailed("it does not know the secret (DTS_RPC_SECRET)")
    sock.sendall(_proof(secret, b"server", service, theirs, own))


def client_handshake(sock: socket.socket, secret: str, service: str) -> None:
    """Authenticate at a server. Raises HandshakeFailed, or OSError if the connection breaks.

    No call was sent in either case.
    """
    sock.settimeout(HANDSHAKE_TIMEOUT)
    theirs = _read_greeting(sock)
    own = secrets.token_bytes(NONCE_BYTES)
    sock.sendall(_greeting(own) + _proof(secret, b"client", service, theirs, own))
    try:
        proof = _read(sock, HMAC_BYTES)
    except _Closed as closed:
        raise HandshakeFailed(
            "it closed the connection: another secret (DTS_RPC_SECRET), or another version"
        ) from closed
    if not hmac.compare_digest(proof, _proof(secret, b"server", service, own, theirs)):
        raise HandshakeFailed("it does not know the secret (DTS_RPC_SECRET)")


def dial(address: str, secret: str, service: str, tls: ssl.SSLContext | None = None) -> socket.socket:
    """Connect to "host:port" and authenticate. Raises Unavailable, because no call was sent yet.

    With `tls`, the server must also have a valid certificate for this host.
    """
    host, _, port = address.rpartition(":")
    host = host.strip("[]")
    began = time.monotonic()
    try:
        sock = socket.create_connection((host, int(port)), HANDSHAKE_TIMEOUT)
    except (OSError, ValueError) as error:
        raise Unavailable(f"can't reach {address}: {error}") from error
    try:
        # Otherwise, a call could be sent on an idle connection that the server has given up.
        detect_lost_link(sock)
        if tls:
            sock = tls.wrap_socket(sock, server_hostname=host)
        client_handshake(sock, secret, service)
    except TimeoutError as error:
        sock.close()
        causes = "be frozen or overloaded" if tls else "be frozen or overloaded, or expect TLS"
        raise Unavailable(f"{service} at {address} does not answer; it may {causes}") from error
    except (OSError, HandshakeFailed) as error:
        sock.close()
        # After its time limit, the server closes a connection just as it does for a wrong secret.
        if time.monotonic() - began >= HANDSHAKE_TIMEOUT:
            raise Unavailable(f"connecting to {service} at {address} took too long; a machine is overloaded") from error
        if isinstance(error, _Closed | ConnectionError):
            raise Unavailable(f"can't reach {address}: {error}") from error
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
    return _read(sock, NONCE_BYTES)


def _read(sock: socket.socket, count: int) -> bytes:
    data = b""
    while len(data) < count:
        part = sock.recv(count - len(data))
        if not part:
            raise _Closed("it closed the connection; it may be overloaded or stopping, or have another version")
        data += part
    return data


def _proof(secret: str, side: bytes, service: str, first: bytes, second: bytes) -> bytes:
    return hmac.digest(secret.encode(), b"\0".join([side, service.encode(), first, second]), "sha256")


class ProviderStopping(Unavailable):
    """The provider is stopping and did not run the call. Another provider can be tried."""


class InvalidResponse(Unanswered):
    """An invalid answer."""


def encode_request(arguments: dict[str, Any]) -> bytes:
    """Encode the arguments of a call, with the current request id, its address and its trace."""
    who = caller.get()
    about = {
        REQUEST_ID_ARGUMENT: request.get(),
        ADDRESS_ARGUMENT: who.address,
        TRACEPARENT_ARGUMENT: who.traceparent,
        TRACESTATE_ARGUMENT: who.tracestate,
    }
    if who.rights:
        arguments = {**arguments, RIGHTS_ARGUMENT: who.rights.grants, SCOPE_ARGUMENT: who.scope}
    return to_json(
        {**arguments, **{name: value for name, value in {**about, ADMIN_ARGUMENT: who.admin}.items() if value}}
    )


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
    return answer | {PHRASE_IDS_FIELD: ids} if ids else answer


def decode_response(body: bytes, address: str) -> Any:
    """Return the value of a response from `address`. Raises the error in it, ProviderStopping or InvalidResponse."""
    try:
        read = from_json(body)
    except ValueError as error:
        raise InvalidResponse(f"{address} sent an invalid answer: {error}") from error
    if isinstance(read, dict) and PHRASE_IDS_FIELD in read:
        read = with_phrases(read, decode_phrases(read[PHRASE_IDS_FIELD]))
    if isinstance(read, dict) and "value" in read:
        return read["value"]
    if isinstance(read, dict) and isinstance(read.get("error"), str):
        text = str(read.get("text", ""))
        if read["error"] == ProviderStopping.__name__:
            raise ProviderStopping(f"{address} is stopping")
        if text.startswith(UNKNOWN_METHOD):
            raise errors.UnknownMethod(text)
        raise _BY_NAME.get(read["error"], Unanswered)(text)
    raise InvalidResponse(f"{address} sent an invalid answer: neither a value nor an error")

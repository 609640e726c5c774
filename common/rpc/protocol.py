"""The protocol of RPC connections: both sides authenticate, then they exchange plain values as JSON.

    server → client    "DTSRPC", the version, 32 random bytes s
    client → server    "DTSRPC", the version, 32 random bytes c, HMAC(secret, "client", service, s, c)
    server → client    HMAC(secret, "server", service, c, s); or it closes the connection to refuse
    client → server    a call: a method's name and its arguments
    server → client    the value, or an error of dts by its name; and so on

Each HMAC covers the random bytes of both sides, so it can't be replayed, and the secret is never sent. The calls are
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
from common.process.logs import current_request_id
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
    errors.AlreadyDone,
    errors.BadMessage,
    errors.UnsafeServer,
    errors.CorruptTask,
    errors.UnknownMethod,
    errors.Unready,
    errors.Unanswered,
    errors.Unavailable,
    errors.Rejected,
)
"""Errors that can be sent; the first matching class is used. Others become Unanswered: the call may have run."""
_ERRORS_BY_NAME = {kind.__name__: kind for kind in REMOTE_ERRORS}

REQUEST_ID_ARGUMENT = "request"
"""The id of the HTTP request that caused the call. The following arguments describe that request, too."""
ADDRESS_ARGUMENT = "address"
ADMIN_ARGUMENT = "callerIsAdmin"
TOKEN_ARGUMENT = "callerTokenId"  # noqa: S105 - the name of an argument
RIGHTS_ARGUMENT = "callerRights"
"""The roles of a caller who has projects."""
SCOPE_ARGUMENT = "callerScope"
"""The projects of this call."""
TRACEPARENT_ARGUMENT = "traceparent"
TRACESTATE_ARGUMENT = "tracestate"
PHRASE_IDS_FIELD = "ids"
"""The field of a response with the translation ids of its texts (common.text.phrases)."""
MAGIC = b"DTSRPC"
VERSION = 1
NONCE_BYTES = 32
HMAC_BYTES = 32
HANDSHAKE_TIMEOUT = 3.0
"""The time limit for each step of the handshake, in seconds."""


class HandshakeFailed(Exception):
    """The other side does not know the secret, uses another version, or does not use this protocol."""


class _ClosedByPeer(HandshakeFailed):
    """The other side has closed the connection during the handshake."""


def server_handshake(sock: socket.socket, secret: str, service: str) -> None:
    """Check by challenge and response that the client knows the secret, then show that this server does.

    Raises HandshakeFailed, or OSError if the connection breaks.
    """
    server_nonce = secrets.token_bytes(NONCE_BYTES)
    sock.settimeout(HANDSHAKE_TIMEOUT)
    sock.sendall(_encode_greeting(server_nonce))
    client_nonce = _read_greeting(sock)
    signature = _read_exactly(sock, HMAC_BYTES)
    if not hmac.compare_digest(signature, _sign_nonces(secret, b"client", service, server_nonce, client_nonce)):
        raise HandshakeFailed("it does not know the secret (DTS_RPC_SECRET)")
    sock.sendall(_sign_nonces(secret, b"server", service, client_nonce, server_nonce))


def client_handshake(sock: socket.socket, secret: str, service: str) -> None:
    """Show by challenge and response that this client knows the secret, then check that the server does.

    Raises HandshakeFailed, or OSError if the connection breaks. No call was sent in either case.
    """
    sock.settimeout(HANDSHAKE_TIMEOUT)
    server_nonce = _read_greeting(sock)
    client_nonce = secrets.token_bytes(NONCE_BYTES)
    client_signature = _sign_nonces(secret, b"client", service, server_nonce, client_nonce)
    sock.sendall(_encode_greeting(client_nonce) + client_signature)
    try:
        server_signature = _read_exactly(sock, HMAC_BYTES)
    except _ClosedByPeer as closed:
        raise HandshakeFailed(
            "it closed the connection: another secret (DTS_RPC_SECRET), or another version"
        ) from closed
    if not hmac.compare_digest(server_signature, _sign_nonces(secret, b"server", service, client_nonce, server_nonce)):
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
        if isinstance(error, _ClosedByPeer | ConnectionError):
            raise Unavailable(f"can't reach {address}: {error}") from error
        raise Unavailable(f"{address} can't be trusted: {error}") from error
    except BaseException:
        sock.close()
        raise
    return sock


def _encode_greeting(nonce: bytes) -> bytes:
    """Return a side's first message: the protocol's name and version, and a random challenge."""
    return MAGIC + VERSION.to_bytes(2, "big") + nonce


def _read_greeting(sock: socket.socket) -> bytes:
    """Read the other side's first message, check its protocol and version, and return its nonce."""
    magic = _read_exactly(sock, len(MAGIC))
    if magic != MAGIC:
        raise HandshakeFailed("it does not use the RPC protocol of dts")
    version = int.from_bytes(_read_exactly(sock, 2), "big")
    if version != VERSION:
        raise HandshakeFailed(f"it uses version {version} of the RPC protocol; this version of dts uses {VERSION}")
    return _read_exactly(sock, NONCE_BYTES)


def _read_exactly(sock: socket.socket, count: int) -> bytes:
    data = b""
    while len(data) < count:
        part = sock.recv(count - len(data))
        if not part:
            raise _ClosedByPeer("it closed the connection; it may be overloaded or stopping, or have another version")
        data += part
    return data


def _sign_nonces(secret: str, side: bytes, service: str, peer_nonce: bytes, own_nonce: bytes) -> bytes:
    """Return the HMAC with which one side, b"client" or b"server", shows that it knows the secret."""
    return hmac.digest(secret.encode(), b"\0".join([side, service.encode(), peer_nonce, own_nonce]), "sha256")


class ProviderStopping(Unavailable):
    """The provider is stopping and did not run the call. Another provider can be tried."""


class InvalidResponse(Unanswered):
    """The response is not JSON, or has neither a value nor an error."""


def encode_request(arguments: dict[str, Any]) -> bytes:
    """Encode a call's arguments as JSON, and add the current request's id, trace and caller."""
    current_caller = caller.get()
    if current_caller.rights:
        arguments = {**arguments, RIGHTS_ARGUMENT: current_caller.rights.grants, SCOPE_ARGUMENT: current_caller.scope}
    metadata = {
        REQUEST_ID_ARGUMENT: current_request_id.get(),
        ADDRESS_ARGUMENT: current_caller.address,
        TRACEPARENT_ARGUMENT: current_caller.traceparent,
        TRACESTATE_ARGUMENT: current_caller.tracestate,
        ADMIN_ARGUMENT: current_caller.admin,
        TOKEN_ARGUMENT: current_caller.token_id,
    }
    nonempty_metadata = {name: value for name, value in metadata.items() if value}
    return to_json({**arguments, **nonempty_metadata})


def decode_request(body: bytes) -> dict[str, Any]:
    """Decode the arguments of a call. Raises BadMessage."""
    try:
        arguments = from_json(body)
    except ValueError as error:
        raise errors.BadMessage(f"not JSON: {error}") from error
    if not isinstance(arguments, dict):
        raise errors.BadMessage("the arguments of a call are a JSON object")
    return arguments


def encode_response(value: Any) -> bytes:
    """Encode a method's return value as a JSON response."""
    try:
        return to_json(_with_translation_ids({"value": value}), inf_nan_mode="constants")
    except PydanticSerializationError as error:
        raise TypeError(f"the answer can't be written as JSON: {error}") from error


def encode_stopping() -> bytes:
    """Encode the response of a provider that is stopping."""
    return to_json({"error": ProviderStopping.__name__, "text": "it is stopping"})


def encode_error(error: Exception) -> bytes:
    """Encode an error as a response. The text of an unexpected error is not sent."""
    for kind in REMOTE_ERRORS:
        if isinstance(error, kind):
            return to_json(_with_translation_ids({"error": kind.__name__, "text": str(error)}))
    return to_json({"error": Unanswered.__name__, "text": "internal error; see its log"})


def _with_translation_ids(response: dict[str, Any]) -> dict[str, Any]:
    """Add the ids of the response's translatable texts, so that the caller can show them in another language."""
    phrase_ids = encode_phrases(phrases_in(response))
    if not phrase_ids:
        return response
    return response | {PHRASE_IDS_FIELD: phrase_ids}


def decode_response(body: bytes, address: str) -> Any:
    """Return the value of a response from `address`. Raises the error in it, ProviderStopping or InvalidResponse."""
    try:
        response = from_json(body)
    except ValueError as error:
        raise InvalidResponse(f"{address} sent an invalid answer: {error}") from error
    if isinstance(response, dict):
        if PHRASE_IDS_FIELD in response:
            # A phrase is a message with an id for translation. The ids were sent separately, so attach them again.
            response = with_phrases(response, decode_phrases(response[PHRASE_IDS_FIELD]))
        if "value" in response:
            return response["value"]
        if isinstance(response.get("error"), str):
            raise _decode_error(response, address)
    raise InvalidResponse(f"{address} sent an invalid answer: neither a value nor an error")


def _decode_error(response: dict[str, Any], address: str) -> DtsError:
    """Return the exception that an error response describes."""
    text = str(response.get("text", ""))
    if response["error"] == ProviderStopping.__name__:
        return ProviderStopping(f"{address} is stopping")
    error_class = _ERRORS_BY_NAME.get(response["error"], Unanswered)
    return error_class(text)

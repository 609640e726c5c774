"""A request to a hook, as a task-api passes it to a task-manager. It has no secret."""

import hashlib
import hmac
from base64 import b64decode, b64encode
from dataclasses import asdict, dataclass, field
from typing import Any, Self
from urllib.parse import unquote_to_bytes

from dts_client.webhooks import STANDARD

LARGEST = 1_048_576
"""The largest body, in bytes."""
MAX_HEADER = 2000
UNSIGNED, HMAC = "", "hmac"
PING = "ping"
NO_TLS = "no TLS"
_FORM = b"payload="


@dataclass(frozen=True, slots=True)
class Delivery:
    """What a sender has sent. Nothing in it is checked yet."""

    sender: str
    """Like GITHUB, by the header with its signature or token; UNSIGNED without one."""
    body: bytes = field(repr=False)
    signature: str = field(default="", repr=False)
    delivery_id: str = ""
    """The sender's id. Only Standard Webhooks sign it."""
    timestamp: str = ""
    event: str = ""
    """From a header, which is not signed. Some senders name the event in the body instead."""
    exposed: bool = False
    """Whether a token came without TLS."""
    key: str = ""
    """The Idempotency-Key beside a token. It is not signed, but whoever can change it also has the token."""
    second_proof: str = field(default="", repr=False)
    """The proof of GitLab's secret token, or NO_TLS, if that came beside the signature of its signing token."""
    suspends: bool = False
    """Whether the sender suspends a hook after a few errors, as GitLab does."""

    def content(self) -> bytes:
        """Return the field `payload` if the body is a form, and otherwise the body."""
        # By the body, because Content-Type is not signed.
        if not self.body.startswith(_FORM):
            return self.body
        return unquote_to_bytes(self.body.removeprefix(_FORM).partition(b"&")[0].replace(b"+", b" "))

    def digest(self) -> str:
        """Return what makes two deliveries the same. It depends on no header that could be changed unnoticed."""
        content = b"id:" + self.delivery_id.encode() if self.sender == STANDARD else b"body:" + self.body
        return digest_of(content)

    def document(self) -> dict[str, Any]:
        """Return it as JSON values, for RPC."""
        return asdict(self) | {"body": b64encode(self.body).decode()}

    @classmethod
    def of(cls, document: dict[str, Any]) -> Self:
        """The reverse of `document`."""
        fields: dict[str, Any] = document | {"body": b64decode(document["body"])}
        return cls(**fields)


def digest_of(content: bytes) -> str:
    """Return a hash for the name of a key."""
    return hashlib.sha256(content).hexdigest()[:32]


def token_proof(token: bytes, body: bytes) -> str:
    """Sign a body with a sender's token.

    The token is the secret itself. A task-api passes on only this, which is of no use for another body.
    """
    return hmac.digest(hashlib.sha256(b"dts gitlab token\0" + token).digest(), body, "sha256").hex()

"""A request to a hook, as a task-api passes it to a task-manager. It has no secret. Internal."""

import hashlib
import hmac
from base64 import b64decode, b64encode
from collections.abc import Callable
from dataclasses import asdict, dataclass, field
from typing import Any, Self

from dts_client.webhooks import GITHUB, GITLAB, STANDARD

LARGEST = 1_048_576
"""The largest body, in bytes."""
MAX_HEADER = 2000
UNSIGNED = ""


@dataclass(frozen=True, slots=True)
class Delivery:
    """What a sender has sent. Nothing in it is checked yet."""

    sender: str
    """GITHUB, GITLAB or STANDARD, by the header with its signature; UNSIGNED without one."""
    body: bytes = field(repr=False)
    signature: str = field(default="", repr=False)
    delivery_id: str = ""
    """The sender's id. Only Standard Webhooks sign it."""
    timestamp: str = ""
    event: str = ""
    """GitHub's header, which is not signed. Other senders name the event in the body."""
    exposed: bool = False
    """Whether GitLab's token came without TLS."""

    @classmethod
    def of_request(cls, header: Callable[[str, str], str], body: bytes, *, confidential: bool) -> Self:
        """Read a request. `header` returns a header, or its second argument."""

        def read(name: str) -> str:
            return header(name, "")[:MAX_HEADER]

        if signature := read("webhook-signature"):
            return cls(STANDARD, body, signature, read("webhook-id"), read("webhook-timestamp"))
        if signature := read("X-Hub-Signature-256"):
            return cls(GITHUB, body, signature, read("X-GitHub-Delivery"), event=read("X-GitHub-Event"))
        if token := header("X-Gitlab-Token", ""):
            # WSGI decodes headers as Latin-1, so this gives the bytes that were sent.
            proof = token_proof(token.encode("latin-1", "replace"), body)
            return cls(GITLAB, body, proof, read("X-Gitlab-Event-UUID"), exposed=not confidential)
        return cls(UNSIGNED, b"")

    def digest(self) -> str:
        """Return what makes two deliveries the same. It depends on no header that could be changed unnoticed."""
        content = b"id:" + self.delivery_id.encode() if self.sender == STANDARD else b"body:" + self.body
        return hashlib.sha256(content).hexdigest()[:32]

    def document(self) -> dict[str, Any]:
        """Return it as JSON values, for RPC."""
        return asdict(self) | {"body": b64encode(self.body).decode()}

    @classmethod
    def of(cls, document: dict[str, Any]) -> Self:
        """The reverse of `document`."""
        return cls(**document | {"body": b64decode(document["body"])})


def token_proof(token: bytes, body: bytes) -> str:
    """Sign a body with GitLab's token.

    The token is the secret itself. A task-api passes on only this, which is of no use for another body.
    """
    return hmac.digest(hashlib.sha256(b"dts gitlab token\0" + token).digest(), body, "sha256").hex()

"""Sessions in signed cookies, which all APIs of a system accept.

After a login with a token, the cookie contains the token's name and an expiry time, but neither the token nor its hash.
The session ends when the token is removed or revoked, or when the store records a logout. After a login with OpenID
Connect, the cookie has the secret of a session in the store; see stage5_ops.access.login.
"""

import base64
import hashlib
import hmac
import json
import secrets
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from common.process.tokens import Token

LASTS = 8 * 3600.0
"""How long a session lasts, in seconds."""
LASTS_BY_LINK = 30 * 86_400.0
"""How long a session lasts after a login with a link, in seconds."""
LINK_PATH = "/login/link"
"""The secret of a link follows a `#`, so that it reaches no access log."""
DEVICE_MARK = "."
"""The id of a second device's session is that of the first session, this mark, and a part of its own."""


class Signer:
    """Signs values with a key derived from the secret that all APIs share. Without a secret, the key is random."""

    def __init__(self, secret: str) -> None:
        root = secret.encode() or secrets.token_bytes(32)
        self._key = hmac.digest(root, b"dts console, version 1", "sha256")
        # Cookies don't depend on the port, so systems on the same host need different names.
        self.mark = self.proof("name", "")[:8]

    def sealed(self, kind: str, value: Mapping[str, object]) -> str:
        """Return the value as signed text, which `opened` accepts with the same kind."""
        text = _encode(json.dumps(value, separators=(",", ":")).encode())
        return f"{text}.{self.proof(kind, text)}"

    def opened(self, kind: str, sealed: str) -> dict[str, Any]:
        """Return the value of a signed text, or {} if the signature is invalid."""
        text, _, proof = sealed.partition(".")
        if not hmac.compare_digest(proof.encode(), self.proof(kind, text).encode()):
            return {}
        found = json.loads(base64.urlsafe_b64decode(text))
        return found if isinstance(found, dict) else {}

    def proof(self, kind: str, text: str) -> str:
        """Return the signature of a text."""
        return _encode(hmac.digest(self._key, f"{kind}:{text}".encode(errors="replace"), hashlib.sha256))


@dataclass(frozen=True, slots=True)
class Session:
    """The session of one browser. `name` is empty before the login."""

    id: str
    until: float
    """The expiry time in seconds since 1970."""
    name: str = ""
    """The token's name."""
    proof: str = ""
    """A signature that identifies the token itself."""
    stored: bool = False
    """Whether the token is in the store. One in the token file can have the same name."""
    secret: str = field(default="", repr=False)
    """The secret of a person's session in the store. If it is set, `name` is the person's name."""

    @property
    def of_second_device(self) -> bool:
        """Whether it began with the link of another session, and ends with that one."""
        return DEVICE_MARK in self.id

    def sealed(self, seal: Signer) -> str:
        """Return the value for the cookie."""
        fields = {"i": self.id, "u": self.until, "n": self.name, "p": self.proof}
        if self.stored:
            fields["s"] = self.stored
        if self.secret:
            fields["l"] = self.secret
        return seal.sealed("session", fields)

    def form_key(self, seal: Signer) -> str:
        """Return the key that each form of this session must send, to prevent cross-site request forgery."""
        return seal.proof("form", self.id)

    def proves(self, token: Token, seal: Signer) -> bool:
        """Return whether the session belongs to this token, and not to another one with the same name."""
        return hmac.compare_digest(self.proof, seal.proof("token", token.digest))


def new_session(seal: Signer, now: float, token: Token | None = None) -> Session:
    """Return a session with a new random id."""
    session = Session(secrets.token_urlsafe(18), now + LASTS)
    if token is None:
        return session
    return replace(session, name=token.name, proof=seal.proof("token", token.digest), stored=token.stored)


def parse_session(cookie: str, seal: Signer, now: float) -> Session | None:
    """Return the session in a cookie, or None if it is forged or has expired."""
    found = seal.opened("session", cookie)
    if not found or found["u"] <= now:
        return None
    return Session(
        id=found["i"],
        until=found["u"],
        name=found["n"],
        proof=found["p"],
        stored=found.get("s", False),
        secret=found.get("l", ""),
    )


def _encode(raw: bytes) -> str:
    return base64.urlsafe_b64encode(raw).decode()

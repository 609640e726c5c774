"""The text of a join token: `dts_join_<secret>`, then `.<fingerprint>` if the server has a CA of its own. Internal.

Agents load this module, so it imports nothing heavy.
"""

import hashlib
import re
import secrets
from dataclasses import dataclass, field
from typing import Self

from common.domain.errors import BadSetting

_FORM = re.compile(r"(dts_join_[A-Za-z0-9_-]{43})(?:\.([0-9a-f]{64}))?")
ID_LENGTH = 12
"""A token's id, by which it is listed and revoked, is so many digits from the start of its hash."""


@dataclass(frozen=True, slots=True)
class JoinToken:
    """A secret, and the CA that the server must have before the secret is sent to it."""

    secret: str = field(repr=False)
    fingerprint: str = ""
    """`sha256:` and the hash of the CA's certificate in DER form; '' to trust the machine's CAs."""

    @classmethod
    def new(cls) -> Self:
        """Return a token of 256 random bits."""
        return cls(f"dts_join_{secrets.token_urlsafe(32)}")

    @classmethod
    def parse(cls, text: str) -> Self:
        """Read a token. Raises BadSetting, whose message doesn't repeat the text."""
        if found := _FORM.fullmatch(text.strip()):
            return cls(found[1], f"sha256:{found[2]}" if found[2] else "")
        if text.strip().startswith("dts_join_"):
            raise BadSetting("the join token is incomplete or damaged; copy the whole output of `dts agent token`")
        raise BadSetting("this is not a join token, which begins with dts_join_; create one with `dts agent token`")

    @property
    def text(self) -> str:
        """The token as people copy it."""
        return f"{self.secret}.{self.fingerprint.removeprefix('sha256:')}" if self.fingerprint else self.secret

    @property
    def digest(self) -> str:
        """The hash of the secret. The store has only this."""
        return hashlib.sha256(self.secret.encode()).hexdigest()

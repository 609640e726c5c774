"""The text of a join token: `dts_join_<secret>`, then `.<fingerprint>` if the server has a CA of its own.

The token of a further server begins with `dts_server_`. Agents load this module, so it imports nothing heavy.
"""

import hashlib
import re
import secrets
from dataclasses import dataclass, field
from typing import Self

from common.domain.errors import BadSetting

FOR_AGENT, FOR_SERVER = "dts_join_", "dts_server_"
_FORM = re.compile(r"(dts_(?:join|server)_[A-Za-z0-9_-]{43})(?:\.([0-9a-f]{64}))?")
ID_LENGTH = 12
"""A token's id, by which it is listed and revoked, is so many digits from the start of its hash."""


@dataclass(frozen=True, slots=True)
class JoinToken:
    """A secret, and the CA that the server must have before the secret is sent to it."""

    secret: str = field(repr=False)
    fingerprint: str = ""
    """`sha256:` and the hash of the CA's certificate in DER form; '' to trust the machine's CAs."""

    @classmethod
    def new(cls, *, server: bool = False) -> Self:
        """Return a token of 256 random bits."""
        return cls((FOR_SERVER if server else FOR_AGENT) + secrets.token_urlsafe(32))

    @classmethod
    def parse(cls, text: str, *, server: bool = False) -> Self:
        """Read the token of an agent, or of a server. Raises BadSetting, whose message doesn't repeat the text."""
        prefix, command = (FOR_SERVER, "dts server token") if server else (FOR_AGENT, "dts agent token")
        if text.strip().startswith(FOR_AGENT if server else FOR_SERVER):
            raise BadSetting(f"this token is for {'an agent' if server else 'a server'}; create one with `{command}`")
        if found := _FORM.fullmatch(text.strip()):
            return cls(found[1], f"sha256:{found[2]}" if found[2] else "")
        if text.strip().startswith(prefix):
            raise BadSetting(f"the join token is incomplete or damaged; copy the whole output of `{command}`")
        raise BadSetting(f"this is not a join token, which begins with {prefix}; create one with `{command}`")

    @property
    def text(self) -> str:
        """The token as people copy it."""
        return f"{self.secret}.{self.fingerprint.removeprefix('sha256:')}" if self.fingerprint else self.secret

    @property
    def digest(self) -> str:
        """The hash of the secret. The store has only this."""
        return hashlib.sha256(self.secret.encode()).hexdigest()

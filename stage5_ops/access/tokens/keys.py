"""The Redis keys of tokens."""

from common.store.keys import Keys

KEYS = {
    "tokens": ("hash", "name of a token → JSON with its role, its projects, its last day and the hash of its secret"),
    "tokens:used": ("hash", "name of a token → when it was last used"),
    "tokens:links": (
        "hash",
        "name of a token → JSON with the hash of its newest login link, its creator and expiry",
    ),
    "tokens:sessions": ("hash", "session of a login link → JSON with its token's hash, its creator and its times"),
    "tokens:device:<id>": ("hash", "the link for a second device, by its hash: the session that made it; expires"),
    "tokens:revoked:<id>": (
        "string",
        "the hash of a revoked token, so that a late call can't create it again; expires",
    ),
    "tokens:logout:<id>": ("string", "a session of the console whose user has logged out; expires"),
}
"""The type and content of each key, for `dts doctor` and the documentation."""


class TokenKeys:
    """Builds these keys in the namespace of `keys`. Thread-safe."""

    def __init__(self, keys: Keys) -> None:
        self.tokens = f"{keys.namespace}tokens"
        self.used = f"{keys.namespace}tokens:used"
        self.links = f"{keys.namespace}tokens:links"
        self.sessions = f"{keys.namespace}tokens:sessions"

    def revoked(self, digest: str) -> str:
        return f"{self.tokens}:revoked:{digest}"

    def device_link(self, digest: str) -> str:
        return f"{self.tokens}:device:{digest}"

    def logout(self, session: str) -> str:
        return f"{self.tokens}:logout:{session}"

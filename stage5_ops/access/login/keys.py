"""The Redis keys of logins. All of them expire, and backups leave them out."""

from common.store.keys import Keys

KEYS = {
    "login:sessions": ("hash", "id of a session → JSON with its person, role, end and the hash of its secret"),
    "login:ends": ("zset", "ids of all sessions, by their end"),
    "login:person:<id>": ("zset", "ids of the sessions of one person, by their start"),
    "login:used:<id>": ("string", "the hash of an ID token that started a session, so that it starts no other"),
    "login:revoked:<id>": ("string", "when a person's sessions were last ended other than by a logout"),
}
"""The type and content of each key, for `dts doctor` and the documentation."""


class LoginKeys:
    """Builds these keys in the namespace of `keys`. Thread-safe."""

    def __init__(self, keys: Keys) -> None:
        self.prefix = f"{keys.namespace}login:"
        self.sessions, self.ends = f"{self.prefix}sessions", f"{self.prefix}ends"

    def person(self, person_id: str) -> str:
        return f"{self.prefix}person:{person_id}"

    def revoked(self, person_id: str) -> str:
        return f"{self.prefix}revoked:{person_id}"

    def used(self, token_digest: str) -> str:
        return f"{self.prefix}used:{token_digest}"

"""The Redis keys of secrets. The keys that encrypt them are in key_file.py."""

from common.store.keys import Keys

KEYS = {
    "secrets": ("hash", "name of a secret → JSON with its encrypted value, its version, and who may use it"),
    "secrets:used": ("hash", "name of a secret → when an agent last got it"),
    "secrets:key": ("hash", "the ids of the key that encrypts new values (current), and of a rotation's key (next)"),
    "secrets:managers": ("hash", "task-manager → JSON with the ids of the keys in its file, and until when it counts"),
}
"""The type and content of each key, for `dts doctor` and the documentation."""


class SecretKeys:
    """Builds these keys in the namespace of `keys`. Thread-safe."""

    def __init__(self, keys: Keys) -> None:
        self.secrets = f"{keys.namespace}secrets"
        self.used = f"{keys.namespace}secrets:used"
        self.key = f"{keys.namespace}secrets:key"
        self.managers = f"{keys.namespace}secrets:managers"

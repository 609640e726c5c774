"""The Redis key of `apply`. Internal."""

from common.store.keys import Keys

KEYS = {"apply:lock": ("hash", "the `dts apply` that is under way: its source, caller and progress; expires")}
"""The type and content of each key, for `dts doctor` and the documentation."""


def lock_key(keys: Keys) -> str:
    """Return the key of the lock in the namespace of `keys`."""
    return f"{keys.namespace}apply:lock"

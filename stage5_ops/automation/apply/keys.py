"""The Redis keys of `apply`."""

from common.store.keys import Keys

KEYS = {
    "apply:lock": ("hash", "the `dts apply` that is under way: its source, caller and progress; expires"),
    "apply:lock:<projects>": ("hash", "the same for the callers who have, or have chosen, these projects"),
}
"""The type and content of each key, for `dts doctor` and the documentation."""


def lock_key(keys: Keys, name: str = "") -> str:
    """Return the key of the lock in the namespace of `keys`."""
    return f"{keys.namespace}apply:lock:{name}".removesuffix(":")

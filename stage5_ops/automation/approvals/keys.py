"""The Redis keys of approvals. The scripts in common/store/scripts build this one, too."""

from common.store.keys import Keys

KEYS = {
    "approvals:waiting": ("zset", "ids of the tasks that wait for an approval, by when that expires (ms); only a hint")
}
"""The type and content of each key, for `dts doctor` and the documentation."""


def waiting_key(keys: Keys) -> str:
    """Return the key of the tasks that wait."""
    return f"{keys.namespace}approvals:waiting"

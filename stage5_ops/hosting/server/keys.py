"""The Redis keys of `dts server`. The secrets that servers share are in shared_keys.py."""

from common.store.keys import Keys

KEYS = {
    "server:brokers": ("hash", "a server's name -> whether it is set to use ZooKeeper and Kafka; * -> what is in use"),
    "server:installation": ("string", "the id of this data; a data directory refuses a store with another one"),
    "server:keys": ("hash", "fingerprints of the keys that all servers of this store must have"),
    "server:names": ("hash", "a server's name -> the id of its data directory"),
    "settings:processes": ("hash", "a task-manager or scheduler -> JSON: its retentions, and digests of its settings"),
    "settings:remembered": (
        "hash",
        "a setting -> JSON: a retention, the receivers' events, or the location of the archive's files",
    ),
}
"""The type and content of each key, for `dts doctor` and the documentation."""


class ServerKeys:
    """Builds these keys in the namespace of `keys`. Thread-safe."""

    def __init__(self, keys: Keys) -> None:
        self.brokers = f"{keys.namespace}server:brokers"
        self.installation = f"{keys.namespace}server:installation"
        self.fingerprints = f"{keys.namespace}server:keys"
        self.names = f"{keys.namespace}server:names"

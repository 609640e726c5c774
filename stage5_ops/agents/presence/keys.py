"""The Redis keys of joined agents. Internal."""

from common.store.keys import Keys

KEYS = {
    "joined:leases": ("zset", "joined agents that are not lost or stopped, by when their leases end (ms)"),
    "joined:boots": ("hash", "joined agent -> JSON: its boot, the length of its lease (ms), its properties"),
    "joined:heartbeats": ("hash", "joined agent -> its newest heartbeat as JSON"),
    "joined:gateway": ("hash", "from when (since) until when (until) agents could reach the server without a gap (ms)"),
    "joined:wakeups": ("stream", "ids of joined agents whose long polls should look again; only a hint"),
}
"""The type and content of each key, for `dts doctor` and the documentation."""


class GatewayKeys:
    """Builds these keys in the namespace of `keys`. Thread-safe."""

    def __init__(self, keys: Keys) -> None:
        self.leases = f"{keys.namespace}joined:leases"
        self.boots = f"{keys.namespace}joined:boots"
        self.heartbeats = f"{keys.namespace}joined:heartbeats"
        self.gateway = f"{keys.namespace}joined:gateway"
        self.wakeups = f"{keys.namespace}joined:wakeups"
        self.servers = f"{keys.namespace}problems:servers"
        """ExpectedServers writes it; the gateway reads only the URLs."""

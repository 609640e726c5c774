"""The Redis keys of joined agents."""

from common.store.keys import Keys

KEYS = {
    "agents:by-boot": ("zset", "joined agents that have had a lease, by the CRC-32 of their newest boot id"),
    "joined:leases": ("zset", "joined agents that are not lost or stopped, by when their leases end (ms)"),
    "joined:boots": ("hash", "joined agent -> JSON: its boot, the length of its lease (ms), its properties"),
    "joined:heartbeats": ("hash", "joined agent -> its newest heartbeat as JSON"),
    "joined:gateway": (
        "hash",
        (
            "the last outage (before, since), time without one (until), overload (overloadedSince, overloaded), "
            "and planned stop (stopping, stoppingLeaseMs)"
        ),
    ),
    "joined:wakeups": ("stream", "ids of joined agents whose long polls should look again; only a hint"),
}
"""The type and content of each key, for `dts doctor` and the documentation."""


class GatewayKeys:
    """Builds these keys in the namespace of `keys`. Thread-safe."""

    def __init__(self, keys: Keys) -> None:
        self.leases = keys.joined("leases")
        self.boots = keys.joined("boots")
        self.by_boot = f"{keys.namespace}agents:by-boot"
        self.heartbeats = f"{keys.namespace}joined:heartbeats"
        self.gateway = keys.joined("gateway")
        self.wakeups = keys.joined("wakeups")
        self.servers = f"{keys.namespace}problems:servers"
        """ExpectedServers writes it; the gateway reads only the URLs."""

"""The profiles of servers for a cluster."""

from enum import StrEnum


class Profile(StrEnum):
    """Selects the servers of a cluster."""

    EMBEDDED = "embedded"
    """Only Redis: Valkey from a wheel, or the redis-server of this machine. No ZooKeeper or Kafka."""
    REAL = "real"
    """The servers for production: redis-server (or else Valkey), and ZooKeeper and Kafka if the stage uses them."""

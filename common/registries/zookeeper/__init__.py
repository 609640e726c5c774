"""ZooKeeper: its client, the registry of ephemeral nodes, and the election."""

from common.moved import names_of

__getattr__ = names_of("common.registries.zookeeper.registry", folders=__path__)

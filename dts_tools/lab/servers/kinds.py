"""Lists the kinds of servers that the lab can start."""

from collections.abc import Mapping
from types import MappingProxyType

from dts_tools.lab.servers.kafka import KafkaServer
from dts_tools.lab.servers.redis import RedisServer
from dts_tools.lab.servers.server import Server
from dts_tools.lab.servers.zookeeper import ZooKeeperServer

_ALL: tuple[Server, ...] = (RedisServer(), ZooKeeperServer(), KafkaServer())

SERVERS: Mapping[str, Server] = MappingProxyType({server.role: server for server in _ALL})
"""The kinds of servers, by role."""

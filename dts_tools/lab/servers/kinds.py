"""Lists the kinds of servers that the lab can start."""

from collections.abc import Mapping
from types import MappingProxyType

from dts_tools.lab.servers import keycloak, postgres, redis, s3
from dts_tools.lab.servers.kafka import KafkaServer
from dts_tools.lab.servers.server import Server
from dts_tools.lab.servers.zookeeper import ZooKeeperServer

_ALL: tuple[Server, ...] = (
    redis.RedisServer(),
    ZooKeeperServer(),
    KafkaServer(),
    postgres.PostgresServer(),
    s3.S3Server(),
    keycloak.KeycloakServer(),
)

SERVERS: Mapping[str, Server] = MappingProxyType({server.role: server for server in _ALL})
"""The kinds of servers, by role."""
PASSWORDS: Mapping[str, str] = MappingProxyType(
    {"redis": redis.PASSWORD, "postgres": postgres.PASSWORD, "s3": s3.SECRET_KEY, "keycloak": keycloak.PASSWORD}
)
"""The variables with the passwords that the lab generates, by role."""

"""The private servers of `dts learn`. They and their files are removed when it ends, even if it is killed."""

import logging
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import TYPE_CHECKING

from redis import Redis

from dts_tools.course.redis_proxy import RedisFaultProxy
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.cluster.guard import temporary_home
from dts_tools.lab.cluster.infra import servers
from dts_tools.lab.home import Home
from dts_tools.lab.ports import LOOPBACK
from dts_tools.lab.servers.redis import PASSWORD, redis_url

if TYPE_CHECKING:
    from kazoo.client import KazooClient

    from dts_tools.course.bus import CourseBus

SESSION = 2.0
"""The session timeout of programs in ZooKeeper and Kafka, in seconds. In production, use 10 or more."""
CALM = 10.0
"""A longer one, for agents whose session must not end by itself, also on a busy machine."""


@dataclass(frozen=True, slots=True)
class Servers:
    """Running servers. Their processes are marked with `home`."""

    home: Path
    notes: Path
    """A folder for the files of tasks and programs. It is removed with the servers."""
    redis: Redis
    redis_port: int
    zookeeper: KazooClient | None = None
    zookeeper_port: int = 0
    bus: CourseBus | None = None
    cluster: Cluster | None = None
    """The cluster, for a check that kills one of the servers."""
    password: str = field(default="", repr=False)

    @property
    def redis_url(self) -> str:
        """The address of Redis without a cable, with its password."""
        return redis_url(self.redis_port, self.password)

    def cable(self) -> RedisFaultProxy:
        """Return a new cable to Redis, by which this user needs no password. The caller closes it."""
        return RedisFaultProxy(self.redis_port, self.password)

    def empty(self) -> None:
        """Delete all stored data."""
        self.redis.flushall()
        if self.zookeeper:
            for name in self.zookeeper.get_children("/"):
                if name != "zookeeper":
                    self.zookeeper.delete(f"/{name}", recursive=True)
        if self.bus:
            self.bus.renew()


@contextmanager
def private_servers(kinds: Sequence[str]) -> Iterator[Servers]:
    """Run servers of these kinds ("redis", "zookeeper", "kafka") during the block. Raises the errors of Cluster.up."""
    with temporary_home() as home, ExitStack() as stack:
        cluster = stack.enter_context(Cluster.owned(home, servers(kinds), hurt=False))
        notes = Home(home).data / "notes"
        notes.mkdir()
        port, password = cluster.member("redis").port, cluster.environment[PASSWORD]
        redis = Redis(LOOPBACK, port, password=password, decode_responses=True, encoding_errors="replace")
        found = Servers(Home(home).path, notes, stack.enter_context(redis), port, cluster=cluster, password=password)
        if "zookeeper" in kinds:
            port = cluster.member("zookeeper").port
            found = replace(found, zookeeper=stack.enter_context(_zookeeper(port)), zookeeper_port=port)
        if "kafka" in kinds:
            found = replace(found, bus=stack.enter_context(_bus(cluster.environment["DTS_KAFKA"])))
        yield found


@contextmanager
def _zookeeper(port: int) -> Iterator[KazooClient]:
    from kazoo.client import KazooClient

    # A check may stop the server. Students should not see the errors of this client.
    quiet = logging.getLogger("dts_tools.course.zookeeper")
    quiet.setLevel(logging.CRITICAL)
    client = KazooClient(f"{LOOPBACK}:{port}", logger=quiet)
    client.start()
    try:
        yield client
    finally:
        client.stop()
        client.close()


@contextmanager
def _bus(address: str) -> Iterator[CourseBus]:
    from dts_tools.course.bus import CourseBus

    with closing(CourseBus(address)) as bus:
        yield bus

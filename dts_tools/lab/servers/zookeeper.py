"""A private ZooKeeper: a single node, or one of an ensemble.

https://zookeeper.apache.org/doc/r3.9.3/zookeeperAdmin.html#sc_configuration
"""

import socket
from collections.abc import Mapping, Sequence

from dts_tools.lab.home import ClusterMember
from dts_tools.lab.ports import LOOPBACK, listening_ports
from dts_tools.lab.servers.jvm import java, properties
from dts_tools.lab.servers.server import ServerConfig

HEAP = 128
SETTINGS: Mapping[str, object] = {
    # With short ticks, expired sessions are noticed soon, and their ephemeral nodes deleted.
    "tickTime": 500,
    "initLimit": 20,
    "syncLimit": 10,
    # By default, a session timeout is limited to 2 to 20 ticks.
    "minSessionTimeout": 1_000,
    "maxSessionTimeout": 120_000,
    # The limit is per address, and all clients on this machine have the same one.
    "maxClientCnxns": 0,
    "clientPortAddress": LOOPBACK,
    "admin.enableServer": "false",
    "4lw.commands.whitelist": "srvr,ruok,stat,mntr",
    "autopurge.snapRetainCount": 3,
    "autopurge.purgeInterval": 1,
}
"""The settings without ports and directories."""
OPTIONS = (
    # Compile only code that runs often: it starts with less work.
    "-XX:CompileThresholdScaling=2",
    # The thread that waits for requests reads them, too. To wake another one would cost more than most requests.
    "-Dzookeeper.nio.numWorkerThreads=0",
    # The log grows by this many KB instead of 64 MB.
    "-Dzookeeper.preAllocSize=4096",
    # Don't retry if a port is in use: the lab starts the node again on other ports.
    "-Dzookeeper.electionPortBindRetry=1",
)


class ZooKeeperServer:
    """One node of ZooKeeper. Its number in the ensemble is its position among its peers."""

    role = "zookeeper"
    setting = "DTS_ZOOKEEPER"
    ports = 3
    """One for clients, one for followers, one for elections."""
    within = 30.0

    def command(self, site: ServerConfig) -> list[str]:
        start = java(self.role, site.jars, HEAP, *OPTIONS)
        config = site.data / "zoo.cfg"
        (site.data / "myid").write_text(f"{site.peers.index(site.member) + 1}\n")
        config.write_text(properties(_config(site)))
        return [*start, "org.apache.zookeeper.server.quorum.QuorumPeerMain", str(config)]

    def address(self, servers: Sequence[ClusterMember]) -> str:
        return ",".join(f"{LOOPBACK}:{server.port}" for server in servers)

    def answers(self, site: ServerConfig) -> bool:
        """Return whether the node serves clients, alone or in a quorum.

        It must also listen on its election port. If another program has that port, the node serves for a moment and
        then ends.
        """
        client, _, election = site.member.ports
        needed = {client} if len(site.peers) == 1 else {client, election}
        return bool(mode_of(client)) and needed <= listening_ports(site.member.pid)


def _config(site: ServerConfig) -> dict[str, object]:
    ensemble = {
        f"server.{number}": f"{LOOPBACK}:{peer.ports[1]}:{peer.ports[2]}" for number, peer in enumerate(site.peers, 1)
    }
    own = {"dataDir": site.data, "clientPort": site.member.port}
    return {**SETTINGS, **own, **(ensemble if len(ensemble) > 1 else {})}


def mode_of(port: int) -> str:
    """Return standalone, leader or follower, or '' if the node does not serve. Takes at most 0.4 s."""
    return next((line[6:] for line in _srvr(port).splitlines() if line.startswith("Mode: ")), "")


def _srvr(port: int) -> str:
    """Return the node's answer to the command `srvr`, or '' if there is none."""
    try:
        with socket.create_connection((LOOPBACK, port), timeout=0.4) as connection:
            connection.sendall(b"srvr")
            with connection.makefile("rb") as answer:
                return answer.read(10_000).decode(errors="replace")
    except OSError:
        return ""

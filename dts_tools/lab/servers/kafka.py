"""A private Kafka: one node that is broker and controller (KRaft), configured for small machines, not for production.

https://kafka.apache.org/documentation/#brokerconfigs
"""

import base64
import shlex
import shutil
import socket
import struct
import uuid
from collections.abc import Mapping, Sequence
from pathlib import Path

from dts_tools.lab.home import ClusterMember
from dts_tools.lab.ports import LOOPBACK, listening_ports
from dts_tools.lab.servers.java.jars import pinned
from dts_tools.lab.servers.jvm import LOG, java, properties
from dts_tools.lab.servers.server import ServerConfig

HEAP = 384
NODE = 1
FORMATTED, CHECKPOINT = "meta.properties", "bootstrap.checkpoint"
"""The files of a new storage: its ids, and the first metadata, which depend only on the version of Kafka."""
SETTINGS: Mapping[str, object] = {
    "process.roles": "broker,controller",
    "node.id": NODE,
    "controller.listener.names": "CONTROLLER",
    # There is only one node.
    "offsets.topic.replication.factor": 1,
    "transaction.state.log.replication.factor": 1,
    "transaction.state.log.min.isr": 1,
    "share.coordinator.state.topic.replication.factor": 1,
    "share.coordinator.state.topic.min.isr": 1,
    "offsets.topic.num.partitions": 4,
    "transaction.state.log.num.partitions": 4,
    "share.coordinator.state.topic.num.partitions": 4,
    # Groups start without waiting for more members, and notice lost ones soon.
    "group.initial.rebalance.delay.ms": 0,
    "group.min.session.timeout.ms": 1_000,
    # After SIGKILL, a broker can't start until its old registration expires: 3 s instead of 22 s.
    "broker.session.timeout.ms": 1_500,
    "broker.heartbeat.interval.ms": 300,
    # Otherwise an idle controller writes an empty record twice a second, only for a metric.
    "metadata.max.idle.interval.ms": 0,
    # The defaults are for servers with many cores.
    "num.network.threads": 1,
    "num.io.threads": 2,
    "group.coordinator.threads": 1,
    "background.threads": 2,
    # The default is 128 MB, more than a third of the heap.
    "log.cleaner.dedupe.buffer.size": 2_097_152,
    # dts creates all its topics, so an unknown topic is a mistake in a name.
    "auto.create.topics.enable": "false",
}
"""The settings without ports and directories."""
LOGGED = (
    # These classes log all settings several times.
    f"{LOG}log.org.apache.kafka.common.config.AbstractConfig=warn",
    f"{LOG}log.kafka.server.KafkaConfig=warn",
)


class KafkaServer:
    """Kafka with a single node."""

    role = "kafka"
    setting = "DTS_KAFKA"
    ports = 2
    """One for clients, one for the controller."""
    within = 60.0

    def command(self, site: ServerConfig) -> list[str]:
        start = java(self.role, site.jars, HEAP, *LOGGED)
        config = site.data / "server.properties"
        config.write_text(properties(_config(site)))
        format_storage = [
            *(*start, "kafka.tools.StorageTool", "format", "--ignore-formatted"),
            *("--cluster-id", _new_cluster_id(), "--config", str(config)),
        ]
        # To format a storage takes a second of processor time. So keep the result for all that are created later.
        log, checkpoint = _log(site.data), site.jars / f"{self.role}-{_version()}.checkpoint"
        if checkpoint.exists() and not (log / FORMATTED).exists():
            _format(log, checkpoint)
        there, made, keep = (shlex.quote(str(path)) for path in (log / FORMATTED, log / CHECKPOINT, checkpoint))
        keep_it = f"{{ cp {made} {keep}.$$ && mv {keep}.$$ {keep}; }} 2>/dev/null"
        run = shlex.join([*start, "kafka.Kafka", str(config)])
        return ["sh", "-c", f"[ -e {there} ] || {{ {shlex.join(format_storage)} || exit; {keep_it}; }}; exec {run}"]

    def address(self, servers: Sequence[ClusterMember]) -> str:
        return ",".join(f"{LOOPBACK}:{server.port}" for server in servers)

    def answers(self, site: ServerConfig) -> bool:
        """Return whether a broker is registered with the controller."""
        return _brokers(site.member.port) > 0 and set(site.member.ports) <= listening_ports(site.member.pid)


def _config(site: ServerConfig) -> dict[str, object]:
    clients, controller = (f"{LOOPBACK}:{port}" for port in site.member.ports)
    return {
        **SETTINGS,
        "listeners": f"PLAINTEXT://{clients},CONTROLLER://{controller}",
        "advertised.listeners": f"PLAINTEXT://{clients}",
        # This is not stored with the data, because Kafka may start again on other ports.
        "controller.quorum.voters": f"{NODE}@{controller}",
        "log.dirs": _log(site.data),
    }


def _log(data: Path) -> Path:
    return data / "log"


def _format(log: Path, checkpoint: Path) -> None:
    """Create a new storage like the StorageTool does, with the first metadata from an earlier one."""
    log.mkdir(exist_ok=True)
    shutil.copyfile(checkpoint, log / CHECKPOINT)
    ids = {"cluster.id": _new_cluster_id(), "directory.id": _new_cluster_id()}
    # This file says that the storage is complete.
    (log / FORMATTED).write_text(properties({"version": 1, "node.id": NODE, **ids}))


def _version() -> str:
    return next(jar.version for jar in pinned()["kafka"] if jar.artifact == "kafka-clients")


def _new_cluster_id() -> str:
    """Return 16 bytes in base64. They begin with a fixed text, because an id with a leading dash would be an option."""
    return base64.urlsafe_b64encode(b"dts" + uuid.uuid4().bytes[3:]).decode().rstrip("=")


def _brokers(port: int) -> int:
    """Return how many brokers are alive, or 0 without a valid answer.

    It sends one request itself, Metadata v4 without topics. A Kafka client would retry and log errors for half a
    minute.
    https://kafka.apache.org/protocol#The_Messages_Metadata
    """
    client = b"dts"
    request = struct.pack(">hhih", 3, 4, 1, len(client)) + client + struct.pack(">i?", 0, False)
    try:
        with socket.create_connection((LOOPBACK, port), timeout=0.4) as connection:
            connection.sendall(struct.pack(">i", len(request)) + request)
            with connection.makefile("rb") as answer:
                _, same, _, brokers = struct.unpack(">iiii", answer.read(16))
                return brokers if same == 1 else 0
    except OSError, struct.error:
        return 0

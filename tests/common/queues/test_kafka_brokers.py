"""A Kafka with several hosts."""

import random
import socket
import subprocess
import threading
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from types import SimpleNamespace

import pytest
from kafka.net.selector import NetworkSelector

from common.domain.errors import Unavailable
from common.queues.kafka.bus import LOG_TOPIC, STATUS_TOPIC
from common.queues.kafka.client.connections import _COMMON, KafkaConnections, Topic
from common.queues.kafka.client.internals import ConnectionManager
from common.redis_client.connect import connect
from common.registries.memory import MemoryBroker, MemoryRegistry
from common.settings import Settings
from common.store.tasks import TaskStore
from dts_tools.doctor.brokers import broker_checks
from dts_tools.doctor.verdicts import CheckResult, Verdict
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.ports import LOOPBACK, free_ports
from dts_tools.lab.servers.java.jars import default_folder
from dts_tools.lab.servers.jvm import java, properties
from dts_tools.lab.servers.kafka import HEAP, SETTINGS
from dts_tools.lab.until import until
from tests.conftest import OwnServers
from tests.support.servers import kill_when_we_die

pytestmark = pytest.mark.long


@pytest.fixture
def frozen() -> Iterator[str]:
    """A host that accepts connections and never answers."""
    with socket.create_server((LOOPBACK, 0)) as listener:
        yield f"{LOOPBACK}:{listener.getsockname()[1]}"


def test_the_next_host_is_used_if_the_first_is_frozen(
    kafka: Cluster, frozen: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    def frozen_first(hosts: list[SimpleNamespace]) -> SimpleNamespace:
        return max(hosts, key=lambda host: frozen.endswith(f":{host.port}"))

    monkeypatch.setattr("kafka.net.manager.random", SimpleNamespace(**vars(random) | {"choice": frozen_first}))
    monkeypatch.setitem(_COMMON, "bootstrap_timeout_ms", 500)
    topic = Topic("beside-a-frozen-host", 1, 60)
    with closing(KafkaConnections(f"{frozen},{kafka.environment['DTS_KAFKA']}", "test")) as link:

        def all_clients_work() -> bool:
            with suppress(Unavailable), closing(link.consumer()) as consumer:
                link.ensure_topics([topic])
                link.send([(topic.name, None, b"hello", [])])
                return topic.name in consumer.topics()
            return False

        until(all_clients_work, 60)


def test_clients_that_reach_no_host_leave_no_threads(frozen: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(_COMMON, "bootstrap_timeout_ms", 50)
    before = set(threading.enumerate())
    with closing(KafkaConnections(f"{frozen},{frozen}", "test")) as link:
        for request in (link.topics, link.consumer, lambda: link.load_metadata([])):
            with pytest.raises(Unavailable, match="Kafka is unavailable"):
                request()
    until(lambda: set(threading.enumerate()) <= before)


@pytest.mark.parametrize("protocol", ["PLAINTEXT", "SSL"])
def test_a_broker_that_does_not_answer_is_given_up_and_others_are_asked(frozen: str, protocol: str) -> None:
    with closing(NetworkSelector()) as selector, socket.create_server((LOOPBACK, 0)) as other:
        servers = [frozen, f"{LOOPBACK}:{other.getsockname()[1]}"]
        options = {"security_protocol": protocol, "request_timeout_ms": 100, "reconnect_backoff_ms": 0}
        with closing(ConnectionManager(selector, bootstrap_servers=servers, **options)) as manager:
            manager.cluster.brokers = manager.cluster.bootstrap_brokers
            silent, untried = (broker.node_id for broker in manager.cluster.brokers())
            connection = manager.get_connection(silent, timeout_ms=600_000, refresh_metadata_on_err=False)
            selector.poll(timeout_ms=30_000, future=connection.close_future)
            assert connection.closed
            assert {manager.least_loaded_node() for _ in range(50)} == {untried}


def test_the_last_reply_of_a_broker_that_closes_the_connection_is_read() -> None:
    with closing(NetworkSelector()) as selector, socket.create_server((LOOPBACK, 0)) as broker:
        port = broker.getsockname()[1]
        with closing(ConnectionManager(selector, bootstrap_servers=[f"{LOOPBACK}:{port}"])) as manager:
            transport = manager.run(manager._build_transport, SimpleNamespace(host=LOOPBACK, port=port))
            with broker.accept()[0] as connection:
                connection.sendall(b"wrong password")
            with closing(transport._sock) as client:
                client.settimeout(30)
                assert transport._sock_recv() == (b"wrong password", None)
                assert "disconnected" in str(transport._sock_recv()[1])


@contextmanager
def second_broker(link: KafkaConnections, controller: int, directory: Path) -> Iterator[None]:
    def count_brokers() -> int:
        with link.admin() as admin:
            return sum(not broker["is_fenced"] for broker in admin.describe_cluster()["brokers"])

    with link.admin() as admin:
        cluster_id = admin.describe_cluster()["cluster_id"]
    log = directory / "log"
    log.mkdir()
    (log / "meta.properties").write_text(properties({"version": 1, "node.id": 2, "cluster.id": cluster_id}))
    own = {
        "process.roles": "broker",
        "node.id": 2,
        "listeners": f"PLAINTEXT://{LOOPBACK}:{next(free_ports())}",
        "controller.quorum.voters": f"1@{LOOPBACK}:{controller}",
        "log.dirs": log,
    }
    config = directory / "server.properties"
    config.write_text(properties({**SETTINGS, **own}))
    command = [*java("kafka", default_folder(), HEAP), "kafka.Kafka", str(config)]
    with subprocess.Popen(command) as broker, kill_when_we_die(broker.pid) as guard:
        try:
            until(lambda: count_brokers() == 2, 150)
            yield
        finally:
            broker.kill()
            guard.kill()


@pytest.mark.usefixtures("kafka")
def test_doctor_warns_of_topics_with_one_copy_only_on_several_brokers(own_servers: OwnServers, tmp_path: Path) -> None:
    servers = own_servers("redis", "kafka")
    settings = Settings.load(servers.environment)
    controller = next(member.ports[1] for member in servers.members() if member.role == "kafka")
    with closing(KafkaConnections(settings.kafka, "test")) as link, connect(settings.redis_url) as redis:

        def check() -> CheckResult:
            [topics] = broker_checks(settings, TaskStore(redis), MemoryRegistry(MemoryBroker(), 60))
            return topics

        link.ensure_topics([Topic(STATUS_TOPIC, 1, 60), Topic("of-another-program", 1, 60)])
        until(lambda: check().verdict is Verdict.OK)
        with second_broker(link, controller, tmp_path):
            with link.admin() as admin:
                admin.create_topics({LOG_TOPIC: {"num_partitions": 1, "replication_factor": 2}})
                admin.wait_for_topics([LOG_TOPIC])
            until(lambda: f"2 brokers, but only one copy of {STATUS_TOPIC};" in check().seen)
            assert check().verdict is Verdict.WARN

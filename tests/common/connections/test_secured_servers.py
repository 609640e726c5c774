"""Real servers with authentication: dts uses the credentials in its settings, and others are refused."""

import itertools
import socket
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest
from kafka.admin import ACL, ACLOperation, ACLPermissionType, ACLResourcePatternType, ResourcePattern, ResourceType
from kazoo.client import KazooClient
from kazoo.exceptions import NoAuthError
from kazoo.security import OPEN_ACL_UNSAFE

from common.clock import SystemClock
from common.contracts import Registry
from common.domain.errors import Unavailable, Unready
from common.domain.ids import IdGenerator
from common.domain.status import Answer
from common.domain.task import Submission
from common.domain.term import Term
from common.queues.kafka.access import kafka_access
from common.queues.kafka.bus import DISPATCH_TOPIC, HEARTBEAT_TOPIC, LOG_TOPIC, STATUS_TOPIC, KafkaBus
from common.queues.kafka.client.connections import KafkaConnections, Topic, end_offsets
from common.redis_client.connect import check_server_safety, connect, redis_errors
from common.registries.zookeeper.nodes import read_nodes
from common.settings import Settings
from common.store.tasks import TaskStore
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.errors import MissingServer
from dts_tools.lab.servers.zookeeper import SETTINGS
from dts_tools.lab.until import until
from tests.common.registries.registry_server import raw_client, registry_by
from tests.conftest import BinaryOf, OwnServers
from tests.stage5.roles import WITHIN, roles
from tests.support.certificates import CertificateFiles, create_certificate, create_issuing_ca
from tests.support.needs import skip_or_fail
from tests.support.secured import PASSWORD, SecuredKafka, files, redis_environment, secured_kafka, secured_redis
from tests.support.tls_proxy import tls_proxy

pytestmark = pytest.mark.long

NO_LOGIN = {"DTS_KAFKA_USER": "", "DTS_KAFKA_PASSWORD": ""}
NO_TLS = {"DTS_KAFKA_CA": "", "DTS_KAFKA_CERTIFICATE": "", "DTS_KAFKA_KEY": ""}


@pytest.fixture(scope="module")
def ours(tmp_path_factory: pytest.TempPathFactory) -> CertificateFiles:
    return create_certificate(tmp_path_factory.mktemp("certificates"))


@pytest.fixture
def the_machine_trusts_our_ca(ours: CertificateFiles, monkeypatch: pytest.MonkeyPatch) -> None:
    """A client whose setting names another CA must still refuse our servers."""
    monkeypatch.setenv("SSL_CERT_FILE", str(ours.ca))


@pytest.fixture
def redis_port(binary_of: BinaryOf, tmp_path: Path, ours: CertificateFiles) -> Iterator[int]:
    """Return the port of a Redis that accepts only a certificate and the user `dts`."""
    with secured_redis(binary_of("real"), tmp_path, ours) as (_, port):
        yield port


def url_by(environ: dict[str, str], **other: str) -> str:
    return Settings.load({**environ, **other}).redis_url


def test_redis_can_be_used_by_tls_with_the_documented_permissions(redis_port: int, ours: CertificateFiles) -> None:
    with connect(url_by(redis_environment(ours, redis_port))) as client:
        check_server_safety(client, "fast")
        submitted = TaskStore(client).submit(
            [Submission(type="SHELL", content="true")], "test", IdGenerator(SystemClock())
        )
        assert submitted[0].answer is Answer.OK
        with pytest.raises(Unready, match="the user lacks a permission"), redis_errors():
            client.flushall()


@pytest.mark.usefixtures("the_machine_trusts_our_ca")
def test_redis_refuses_a_wrong_password_a_missing_certificate_and_another_authority(
    redis_port: int, ours: CertificateFiles, tmp_path: Path
) -> None:
    environ = redis_environment(ours, redis_port)
    for other, raised in (
        ({"DTS_REDIS_PASSWORD": "wrong"}, "wrong user or password"),
        ({"DTS_REDIS_CERTIFICATE": "", "DTS_REDIS_KEY": ""}, "requires a client certificate|is unavailable"),
        ({"DTS_REDIS_CA": str(create_certificate(tmp_path).ca)}, "certificate verify failed"),
    ):
        given = {name: value for name, value in {**environ, **other}.items() if value}
        with connect(url_by(given), repeats=0) as client, pytest.raises(Unavailable, match=raised), redis_errors():
            client.ping()


def test_only_dts_can_change_its_nodes_in_zookeeper(zookeeper: Cluster) -> None:
    hosts = zookeeper.environment["DTS_ZOOKEEPER"]
    where = {"DTS_ZOOKEEPER": f"{hosts}/digest", "DTS_SESSION": "60"}
    with raw_client(hosts) as anybody, closing(registry_by({**where, "DTS_ZOOKEEPER_AUTH": "dts:secret"})) as registry:
        registry.register("live-agents", "agent-1", {"boot": "b1"})
        until(lambda: registry.members("live-agents"), what="the registration")
        for act, *args in (
            (anybody.get, "/digest/live-agents/agent-1"),
            (anybody.create, "/digest/live-agents/imposter", b"{}"),
            (anybody.create, "/digest/scheduler", b""),
            (anybody.delete, "/digest/live-agents/agent-1"),
            (anybody.set_acls, "/digest/live-agents", OPEN_ACL_UNSAFE),
        ):
            with pytest.raises(NoAuthError):
                act(*args)
        with closing(registry_by(where)) as without, pytest.raises(Unready, match="DTS_ZOOKEEPER_AUTH"):
            without.members("live-agents")
        with closing(registry_by({**where, "DTS_ZOOKEEPER_AUTH": "dts:secret"})) as another:
            assert set(another.members("live-agents")) == {"agent-1"}
    ours = KazooClient(hosts, auth_data=[("digest", "dts:secret")])
    ours.start()
    ours.delete("/digest", recursive=True)
    ours.stop()
    ours.close()


def test_two_users_create_their_paths_below_the_same_missing_parents(zookeeper: Cluster) -> None:
    hosts = zookeeper.environment["DTS_ZOOKEEPER"]
    for user in ("blue", "green"):
        where = {"DTS_ZOOKEEPER": f"{hosts}/company/apps/{user}", "DTS_ZOOKEEPER_AUTH": f"{user}:secret"}
        with closing(registry_by(where)) as registry:
            registration = registry.register("live-agents", user, {})
            until(lambda: registration.proved_until)  # noqa: B023
    with closing(registry_by({"DTS_ZOOKEEPER": f"{hosts}/company/apps/blue/apps/dts"})) as without:
        until(lambda: "or the permission to create it" in _error_of(without))


def test_a_zookeeper_that_demands_a_login_works_with_the_setting_that_the_error_names(
    own_servers: OwnServers, monkeypatch: pytest.MonkeyPatch
) -> None:
    demanding = {**SETTINGS, "enforce.auth.enabled": "true", "enforce.auth.schemes": "digest"}
    monkeypatch.setattr("dts_tools.lab.servers.zookeeper.SETTINGS", demanding)
    where = {"DTS_ZOOKEEPER": own_servers("zookeeper").environment["DTS_ZOOKEEPER"] + "/apps/dts"}
    with closing(registry_by(where)) as without:
        until(lambda: "requires a login; set DTS_ZOOKEEPER_AUTH=user:password" in _error_of(without))
    with closing(registry_by({**where, "DTS_ZOOKEEPER_AUTH": "user:password"})) as registry:
        registration = registry.register("live-agents", "agent-1", {})
        until(lambda: registration.proved_until)


def _error_of(registry: Registry) -> str:
    with pytest.raises(Unavailable) as raised:
        registry.members("live-agents")
    return str(raised.value)


@pytest.fixture
def zookeeper_by_tls(zookeeper: Cluster, ours: CertificateFiles) -> Iterator[dict[str, str]]:
    """Return settings for a ZooKeeper that accepts only TLS with a certificate."""
    port = int(zookeeper.environment["DTS_ZOOKEEPER"].rpartition(":")[2])
    with tls_proxy(port, ours) as by_tls:
        yield {"DTS_ZOOKEEPER": f"localhost:{by_tls}/by-tls", "DTS_SESSION": "60", **files("ZOOKEEPER", ours)}
    with raw_client(zookeeper.environment["DTS_ZOOKEEPER"]) as client:
        client.delete("/by-tls", recursive=True)


def test_zookeeper_works_by_tls_and_reports_members_and_leaders(
    zookeeper_by_tls: dict[str, str],
) -> None:
    with closing(registry_by(zookeeper_by_tls)) as one, closing(registry_by(zookeeper_by_tls)) as other:
        seen: list[set[str]] = []
        terms: list[Term] = []
        watching = other.watch("live-agents", lambda members: seen.append(set(members)))
        big = {"boot": "b1", "words": "x" * 60_000}
        registration = one.register("live-agents", "agent-1", big)
        until(lambda: seen[-1:] == [{"agent-1"}], what="the agent to be seen")
        assert other.members("live-agents") == {"agent-1": big}
        campaign = one.campaign("scheduler", "scheduler-1", lambda term: _lead(term, terms))
        until(lambda: other.leader("scheduler") and terms, what="a leader")
        campaign.close()
        registration.close()
        until(lambda: seen[-1] == set(), what="the agent to be gone")
        watching.close()


def test_answers_of_zookeeper_that_arrive_in_one_tls_record_are_all_read(zookeeper_by_tls: dict[str, str]) -> None:
    with closing(registry_by(zookeeper_by_tls)) as one, closing(registry_by(zookeeper_by_tls)) as other:
        for number in range(30):
            one.register("live-agents", f"agent-{number}", {})

        # It asks for all members at once, and the proxy forwards their answers together.
        until(lambda: len(other.members("live-agents")) == 30)


def test_nodes_are_checked_by_tls_without_a_login(
    own_servers: OwnServers, ours: CertificateFiles, monkeypatch: pytest.MonkeyPatch
) -> None:
    demanding = {**SETTINGS, "enforce.auth.enabled": "true", "enforce.auth.schemes": "digest"}
    monkeypatch.setattr("dts_tools.lab.servers.zookeeper.SETTINGS", demanding)
    port = int(own_servers("zookeeper").environment["DTS_ZOOKEEPER"].rpartition(":")[2])
    with tls_proxy(port, ours) as by_tls, socket.create_server(("127.0.0.1", 0)) as silent:
        serving = f"localhost:{by_tls}"
        frozen = f"localhost:{silent.getsockname()[1]}"
        settings = Settings.load({"DTS_ZOOKEEPER": f"{serving},{frozen}/dts", **files("ZOOKEEPER", ours)})
        until(lambda: read_nodes(settings) == ([serving], [frozen]), WITHIN)


def _lead(term: Term, terms: list[Term]) -> None:
    terms.append(term)
    term.lost.wait()


@pytest.mark.usefixtures("the_machine_trusts_our_ca")
def test_zookeeper_refuses_a_missing_certificate_and_another_authority(
    zookeeper_by_tls: dict[str, str], tmp_path: Path
) -> None:
    for other, why in (
        ({"DTS_ZOOKEEPER_CERTIFICATE": "", "DTS_ZOOKEEPER_KEY": ""}, "broken"),
        ({"DTS_ZOOKEEPER_CA": str(create_certificate(tmp_path).ca)}, "certificate verify failed"),
        ({"DTS_ZOOKEEPER_CA": "", "DTS_ZOOKEEPER_CERTIFICATE": "", "DTS_ZOOKEEPER_KEY": ""}, "broken"),
        ({"DTS_ZOOKEEPER": "localhost:1/by-tls"}, "refused"),
    ):
        given = {name: value for name, value in {**zookeeper_by_tls, **other}.items() if value}
        with closing(registry_by(given)) as registry:
            until(lambda registry=registry, why=why: why in _refused(registry), what=why)  # type: ignore[misc]


def _refused(registry: Registry) -> str:
    """Return the error for a new client."""
    with pytest.raises(Unavailable, match="ZooKeeper is unavailable: no connection to") as raised:
        registry.members("live-agents")
    return str(raised.value)


@pytest.fixture(scope="module")
def kafka_by_tls(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SecuredKafka]:
    company = tmp_path_factory.mktemp("company")
    create_issuing_ca(company)
    try:
        with secured_kafka(tmp_path_factory.mktemp("kafka"), create_certificate(company)) as found:
            yield found
    except MissingServer as missing:
        skip_or_fail(missing)


def link_by(kafka: SecuredKafka, mechanism: str, **other: str) -> KafkaConnections:
    environ = {**kafka.environment(mechanism), **other}
    settings = Settings.load({name: value for name, value in environ.items() if value})
    return KafkaConnections(settings.kafka, "test", kafka_access(settings))


@pytest.mark.parametrize("mechanism", ["PLAIN", "SCRAM-SHA-512"])
def test_kafka_works_by_tls_and_password(kafka_by_tls: SecuredKafka, mechanism: str) -> None:
    topic = Topic(f"by-{mechanism}", 1, 3600)
    with closing(link_by(kafka_by_tls, mechanism)) as link:
        until(lambda: _made(link, topic), within=60, what="Kafka to make a topic")
        link.send([(topic.name, None, b"hello", [])])
        consumer = link.consumer()
        with closing(consumer):
            from kafka import TopicPartition

            place = TopicPartition(topic.name, 0)
            assert end_offsets(consumer, [place])[place] == 1
        link.remove([topic.name])


def _made(link: KafkaConnections, topic: Topic) -> bool:
    try:
        link.ensure_topics([topic])
    except Unavailable:
        return False
    return True


@pytest.mark.parametrize(
    ("wrong", "cause"),
    [
        ({"DTS_KAFKA_PASSWORD": "wrong"}, "wrong user or password"),
        ({"DTS_KAFKA_PASSWORD": "wrong", "DTS_KAFKA_MECHANISM": "PLAIN"}, "wrong user or password"),
        ({"DTS_KAFKA_MECHANISM": "SCRAM-SHA-256"}, "another kind of login"),
        ({"DTS_KAFKA_CA": "{other_ca}"}, "not trusted; set DTS_KAFKA_CA"),
        # Another way to write 127.0.0.1, which the certificate does not list.
        ({"DTS_KAFKA": "127.1:{port}"}, "for other host names"),
        ({"DTS_KAFKA_CERTIFICATE": "", "DTS_KAFKA_KEY": ""}, "DTS_KAFKA_CERTIFICATE"),
        ({"DTS_KAFKA": "{without_tls}"}, "DTS_KAFKA_SECURITY and the port"),
        ({"DTS_KAFKA_SECURITY": "SSL", **NO_LOGIN}, "DTS_KAFKA_SECURITY and the port"),
        ({"DTS_KAFKA_SECURITY": "SASL_PLAINTEXT", **NO_TLS}, "DTS_KAFKA_SECURITY and the port"),
    ],
)
def test_a_failed_connection_to_kafka_names_its_cause(
    kafka_by_tls: SecuredKafka, kafka: Cluster, tmp_path: Path, wrong: dict[str, str], cause: str
) -> None:
    values = {
        "other_ca": create_certificate(tmp_path).ca,
        "port": kafka_by_tls.port,
        "without_tls": kafka.environment["DTS_KAFKA"],
    }
    changed = {name: value.format(**values) for name, value in wrong.items()}
    with closing(link_by(kafka_by_tls, "SCRAM-SHA-512", **changed)) as link, pytest.MonkeyPatch.context() as patch:
        timeouts_ms = itertools.count(300, 300)

        def names_cause() -> bool:
            """Only a try that has run out of time may be repeated."""
            patch.setitem(link._options, "bootstrap_timeout_ms", next(timeouts_ms))
            with pytest.raises(Unavailable) as raised:
                link.topics()
            assert PASSWORD not in str(raised.value)
            if "closes the connection" in str(raised.value) and "DTS_KAFKA_" not in cause:
                pytest.fail(f"the broker's reason is lost: {raised.value}")
            assert cause in str(raised.value)
            return True

        until(names_cause, 60)


def _prepare_for_guest(kafka: SecuredKafka, prefix: str, *operations: ACLOperation) -> None:
    """Create the topics for agent-1, and let the user guest read, write and do these operations."""
    topics = ResourcePattern(ResourceType.TOPIC, prefix, ACLResourcePatternType.PREFIXED)
    groups = ResourcePattern(ResourceType.GROUP, prefix, ACLResourcePatternType.PREFIXED)
    grants = [(operation, topics) for operation in (ACLOperation.READ, ACLOperation.WRITE, *operations)]
    grants.append((ACLOperation.READ, groups))
    with closing(link_by(kafka, "PLAIN")) as link:
        until(lambda: _made(link, Topic("ready", 1, 3600)), within=60, what="Kafka to serve")
        with link.admin() as admin:
            admin.create_acls([ACL("User:guest", "*", what, ACLPermissionType.ALLOW, where) for what, where in grants])
        wanted = [
            Topic(prefix + name, 1, 3600)
            for name in (f"{DISPATCH_TOPIC}.agent-1", STATUS_TOPIC, LOG_TOPIC, HEARTBEAT_TOPIC)
        ]
        until(lambda: all(_made(link, topic) for topic in wanted), within=60)


@pytest.mark.usefixtures("kafka")
def test_without_the_permission_create_a_missing_topic_is_named_and_none_is_deleted(kafka_by_tls: SecuredKafka) -> None:
    _prepare_for_guest(kafka_by_tls, "managed-", ACLOperation.DELETE)
    guest = link_by(kafka_by_tls, "PLAIN", DTS_KAFKA_USER="guest")
    with closing(KafkaBus(guest, "managed-", 60)) as bus:

        def refusal() -> str:
            with pytest.raises(Unavailable) as raised:
                bus.orders().warm(["agent-1", "agent-2"])
            return str(raised.value)

        until(lambda: f"managed-{DISPATCH_TOPIC}.agent-2: the user lacks the permission Create" in refusal())
        assert bus.destinations() == []
        with closing(link_by(kafka_by_tls, "PLAIN")) as admin:
            assert admin.uncreatable(bus.needed_topics()) == {}
        for_dead_letters = [f"managed-{name}.dlq" for name in (STATUS_TOPIC, LOG_TOPIC, f"{DISPATCH_TOPIC}.agent-1")]
        assert list(guest.uncreatable(bus.needed_topics())) == for_dead_letters
        until(lambda: bus.replicas().brokers == 1)
        assert bus.replicas().takes_reports


def test_stage_5_works_with_all_connections_secured_and_a_kafka_user_who_may_create_nothing(
    redis_port: int, zookeeper: Cluster, kafka_by_tls: SecuredKafka, ours: CertificateFiles, tmp_path: Path
) -> None:
    directory, members = tmp_path / "roles", ("manager-1", "scheduler-1", "api-1", "agent-1")
    directory.mkdir()
    _prepare_for_guest(kafka_by_tls, "guest-")
    environ = {
        **redis_environment(ours, redis_port),
        **kafka_by_tls.environment("PLAIN"),
        **files("RPC", ours),
        "DTS_KAFKA_USER": "guest",
        "DTS_NAMESPACE": "guest-",
        "DTS_RPC_SECRET": "known to these processes alone",
        "DTS_ZOOKEEPER": f"{zookeeper.environment['DTS_ZOOKEEPER']}/secured",
        "DTS_ZOOKEEPER_AUTH": "dts:only ours",
        "DTS_SESSION": "60",
    }
    with roles(directory, environ) as running:
        running.start(*members)
        status, raised = running.ask("POST", "/tasks", {"content": "echo hello"})
        assert status == 201, raised
        until(lambda: running.ended_well(raised["taskId"]), within=WITHIN, what="a task to succeed")
        assert running.ask("GET", f"/tasks/{raised['taskId']}")[1]["result"] == "hello\n"
        for name in members:
            assert "only ours" not in running.log(name)
            assert "lacks" not in running.log(name)

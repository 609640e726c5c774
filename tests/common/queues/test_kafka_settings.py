"""dts works on a broker with other defaults, and with topics that somebody else has created."""

import subprocess
import uuid
from collections.abc import Iterator
from contextlib import ExitStack, closing
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from kafka.admin import (
    ACL,
    ACLFilter,
    ACLOperation,
    ACLPermissionType,
    ConfigResource,
    ResourcePattern,
    ResourcePatternFilter,
    ResourceType,
)
from redis import Redis

from common.domain.errors import Unready
from common.queues.kafka.bus import STATUS_TOPIC, KafkaBus
from common.queues.kafka.client.connections import KafkaConnections, Topic
from common.queues.kafka.client.internals import Admin
from common.queues.kafka.queue import Codec, KafkaQueue
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.servers import jvm
from dts_tools.lab.servers import kafka as lab
from dts_tools.lab.servers.java.jars import class_path
from dts_tools.lab.until import until
from tests.conftest import started
from tests.stage5.system.problems.finding.conftest import Watched
from tests.stage5.system.problems.finding.test_nodes import Operator
from tests.support.needs import require

WITHIN = 60.0
DEFAULTS = {
    "compression.type": "lz4",
    "log.cleanup.policy": "compact",
    "message.max.bytes": 10_000,
    "num.partitions": 3,
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "allow.everyone.if.no.acl.found": "true",
    "create.topic.policy.class.name": "TopicPolicy",
}
MESSAGES = [f"{number} " * 10_000 for number in range(12)]


class Broker:
    """A new topic name on a broker, an operator, and a reader of dts."""

    def __init__(self, cluster: Cluster, stack: ExitStack) -> None:
        servers = cluster.environment["DTS_KAFKA"]
        self.topic = Topic(f"settings-{uuid.uuid4().hex}", 1, 60.0)
        self.operator, link = (
            stack.enter_context(closing(KafkaConnections(servers, name))) for name in ("operator", "dts")
        )
        self.queue = stack.enter_context(closing(KafkaQueue(link, self.topic, "", Codec(str, bytes.decode))))

    def create_by_hand(self, **settings: Any) -> None:
        with self.operator.admin() as admin:
            admin.create_topics({self.topic.name: {"num_partitions": -1, "replication_factor": -1, **settings}})
            admin.wait_for_topics([self.topic.name])

    def forbid(self, operation: ACLOperation) -> None:
        topic = ResourcePattern(ResourceType.TOPIC, self.topic.name)
        rules = [(ACLOperation.ALL, ACLPermissionType.ALLOW), (operation, ACLPermissionType.DENY)]
        with self.operator.admin() as admin:
            assert not admin.create_acls([ACL("User:*", "*", *rule, topic) for rule in rules])["failed"]
            # The controller has answered, but the broker applies the rules a little later.
            pattern = ResourcePatternFilter(topic.resource_type, topic.resource_name, topic.pattern_type)
            of_topic = ACLFilter(None, None, ACLOperation.ANY, ACLPermissionType.ANY, pattern)
            until(lambda: len(admin.describe_acls(of_topic)[0]) == len(rules), WITHIN, what="the rules at the broker")

    def setting(self, key: str) -> str:
        query = ConfigResource("topic", self.topic.name, [key])
        with self.operator.admin() as admin:
            return str(admin.describe_configs([query], config_filter="all")["topic"][self.topic.name][key]["value"])

    def round_trip(self, messages: list[str]) -> list[str]:
        self.queue.open()
        for message in messages:
            self.queue.put([message])
        read: list[str] = []
        until(lambda: read.extend(one.body for one in self.queue.take(20, 0.2)) or len(read) == len(messages), WITHIN)
        return sorted(read)


def with_policy(jars: str, classes: Path) -> str:
    """Compile the policy for new topics, and return the class path with it."""
    source = Path(__file__).with_name("TopicPolicy.java")
    subprocess.run(["javac", "-proc:none", "-cp", jars, "-d", classes, source], check=True)
    return f"{jars}:{classes}"


@pytest.fixture(scope="module")
def other_defaults(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    require("javac")
    classes = tmp_path_factory.mktemp("policy")
    with ExitStack() as stack:
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(lab, "SETTINGS", {**lab.SETTINGS, **DEFAULTS})
            patch.setattr(jvm, "class_path", lambda *server: with_policy(class_path(*server), classes))
            cluster = stack.enter_context(started(["kafka"]))
        yield cluster


@pytest.fixture
def broker(other_defaults: Cluster) -> Iterator[Broker]:
    with ExitStack() as stack:
        yield Broker(other_defaults, stack)


def test_a_topic_that_was_created_with_compression_and_more_partitions_is_read(kafka: Cluster) -> None:
    with ExitStack() as stack:
        broker = Broker(kafka, stack)
        broker.create_by_hand(num_partitions=3, configs={"compression.type": "lz4"})
        assert broker.round_trip(MESSAGES) == sorted(MESSAGES)


@pytest.mark.long
@pytest.mark.parametrize("by_hand", [False, True])
def test_the_defaults_of_the_broker_do_not_apply_to_topics_of_dts(broker: Broker, by_hand: bool) -> None:
    if by_hand:
        broker.create_by_hand()
    assert broker.round_trip(MESSAGES) == sorted(MESSAGES)


@pytest.mark.long
def test_a_user_who_may_not_change_a_topic_is_told_the_cause(broker: Broker, caplog: pytest.LogCaptureFixture) -> None:
    broker.create_by_hand(configs={"cleanup.policy": "delete"})
    broker.forbid(ACLOperation.ALTER_CONFIGS)
    with pytest.raises(Unready, match=r"its compression\.type .* pip install 'kafka-python\[lz4,snappy,zstd\]'.* lz4"):
        broker.round_trip(["hello"])
    assert f"--alter --topic {broker.topic.name} --add-config compression.type=producer," in caplog.text


@pytest.mark.long
def test_a_user_needs_no_permission_to_read_the_settings_of_a_topic(broker: Broker) -> None:
    broker.operator.ensure_topics([broker.topic])
    broker.forbid(ACLOperation.DESCRIBE_CONFIGS)
    broker.operator.mark_unchecked(broker.topic)
    broker.operator.ensure_topics([replace(broker.topic, retention_bytes=2**30)])
    assert broker.round_trip(["hello"]) == ["hello"]


@pytest.mark.long
@pytest.mark.parametrize(
    ("chosen", "forbidden", "limit"),
    [
        ({}, None, 2**30),
        ({"retention.bytes": -1}, None, -1),
        ({"retention.bytes": 2**40}, None, 2**40),
        ({"retention.ms": 999_000}, None, -1),
        ({}, ACLOperation.DELETE, -1),
        ({}, ACLOperation.ALTER_CONFIGS, -1),
    ],
)
def test_an_old_topic_gets_a_size_limit_unless_somebody_else_manages_it(
    broker: Broker, chosen: dict[str, int], forbidden: ACLOperation | None, limit: int
) -> None:
    configs = broker.topic.settings["configs"] | chosen
    broker.create_by_hand(configs=configs)
    if forbidden:
        broker.forbid(forbidden)
    broker.operator.ensure_topics([replace(broker.topic, retention_bytes=2**30)])
    # A broker applies changes in their order, so with this topic it also has any new limit.
    broker.operator.ensure_topics([Topic(f"{broker.topic.name}-later", 1, 60.0)])
    assert broker.setting("retention.bytes") == str(limit)
    assert broker.setting("retention.ms") == str(configs["retention.ms"])


@pytest.mark.long
@pytest.mark.parametrize("forbidden", ["segment.bytes", "segment.ms", "segment.bytes and segment.ms"])
def test_a_topic_is_created_without_the_optional_settings_that_a_policy_forbids(
    broker: Broker, forbidden: str, caplog: pytest.LogCaptureFixture
) -> None:
    broker.topic = Topic(forbidden.replace(" ", "-"), 1, 60.0, retention_bytes=2**29)
    assert broker.operator.uncreatable([broker.topic]) == {}
    broker.operator.ensure_topics([broker.topic])
    assert f"was created without {forbidden}, so" in caplog.text
    for key, value in broker.topic.settings["configs"].items():
        assert (broker.setting(key) == str(value)) is (key not in forbidden)


@pytest.mark.long
@pytest.mark.parametrize(
    ("namespace", "reason"), [("refused-", "Order topics in the portal"), ("retention.ms-", "can't set retention.ms")]
)
def test_topics_that_a_policy_refuses_are_reported_everywhere(
    other_defaults: Cluster, broker: Broker, redis: Redis, namespace: str, reason: str
) -> None:
    with pytest.raises(Unready, match=f"the topic {namespace}a can't be created.*{reason}"):
        broker.operator.ensure_topics([Topic(f"{namespace}a", 1, 60.0)])
    operator = Operator(Watched(redis), DTS_KAFKA=other_defaults.environment["DTS_KAFKA"], DTS_NAMESPACE=namespace)
    operator.sees_in_status("server-down:Kafka", reason)
    operator.sees_in_doctor(f"bad: can't create {namespace}{STATUS_TOPIC}, ")
    operator.sees_in_doctor(reason)


@pytest.mark.long
def test_the_verdict_reads_only_the_shared_topics_and_those_of_the_given_agents(
    broker: Broker, monkeypatch: pytest.MonkeyPatch
) -> None:
    bus = KafkaBus(broker.operator, "verdict-", 60)
    bus.orders().warm(["a.1", "a_1", "b"])
    describe_topics = Admin.describe_topics
    monkeypatch.setattr(Admin, "describe_topics", lambda admin, names: describe_topics(admin, list(names)))
    monkeypatch.setattr(Admin, "list_topics", None)
    assert len(bus.replicas(["a.1", "a_1"]).unreplicated) == 2

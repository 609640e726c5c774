"""Kafka keeps a limited amount of output. If it deletes some that is not stored yet, the task shows that."""

from contextlib import closing
from uuid import uuid4

from kafka.admin import ConfigResource

from common.domain.attempt import LogChunk
from common.domain.messages import LogUpdate
from common.queues.kafka.bus import LOG_TOPIC, KafkaBus
from common.queues.kafka.client.connections import KafkaConnections, Topic, end_offsets
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.until import until
from stage3_kafka.manager.log_writer import LogWriter
from tests.stage3.conftest import BusLeaderHarness
from tests.support.patience import PATIENCE


def test_a_task_warns_of_output_that_kafka_has_deleted_unread(harness: BusLeaderHarness, kafka: Cluster) -> None:
    damaged, whole = map(harness.task, harness.given(2, running=True))
    namespace = f"{uuid4().hex}-"
    topic = f"{namespace}{LOG_TOPIC}"
    link = KafkaConnections(kafka.environment["DTS_KAFKA"], "test")
    with closing(KafkaBus(link, namespace, 10)) as bus, closing(link.consumer()) as consumer:
        logs = bus.logs()
        logs.put([LogUpdate(LogChunk(damaged, 0, "one\n"))])
        ends = end_offsets(consumer, link.partitions(Topic(topic, 1, 60)))
        with link.admin() as admin:
            settings = admin.describe_configs([ConfigResource("topic", topic)], config_filter="all")["topic"][topic]
            admin.delete_records(ends)
        repeated = LogChunk(whole, 0, "one\n")
        logs.put(map(LogUpdate, [repeated, LogChunk(whole, 4, "two\n"), repeated, LogChunk(damaged, 4, "two\n")]))
        writer = LogWriter(logs, harness.store, "manager")
        until(lambda: writer.step() or harness.store.read_log(damaged.task_id, 1).text == "two\n", PATIENCE)
        link.remove([topic])

    assert [warning.kind for warning in harness.task(damaged.task_id).warnings] == ["output-lost"]
    assert not harness.task(whole.task_id).warnings
    assert settings["retention.bytes"]["value"] == str(2**30)

"""Counts messages in topics, and the lag of their readers, without joining a group or reading messages."""

from collections.abc import Mapping, Sequence

from kafka import KafkaAdminClient, TopicPartition
from kafka.admin import OffsetSpec

from common.contracts import QueueStats
from common.queues.kafka.client.connections import KafkaConnections


def traffic(
    connections: KafkaConnections,
    topics: Sequence[str],
    readers: Mapping[str, str],
    *,
    among: Sequence[str] | None = None,
) -> list[QueueStats]:
    """Return how many messages were sent to these topics, and how many wait for their readers.

    A name also includes topics that continue it after a dot. `readers` has the consumer group of each topic with one;
    of dead letters, all messages are counted as waiting. Raises Unavailable.

    Kafka can't search by prefix. So this fetches all topics of the cluster, unless `among` has the names to ask for.
    """
    with connections.admin() as admin:
        partitions = [
            TopicPartition(found["name"], part["partition_index"])
            for found in admin.describe_topics(among)
            if found["name"] in topics or found["name"].startswith(tuple(f"{topic}." for topic in topics))
            for part in found["partitions"]
        ]
        ends = _offsets(admin, partitions, OffsetSpec.LATEST)
        begins = _offsets(admin, partitions, OffsetSpec.EARLIEST)
        offsets = admin.list_group_offsets(dict.fromkeys(readers.values())) if partitions else {}
    read = {
        partition: position.offset
        for known in offsets.values()
        for partition, position in known.items()
        if position.offset >= 0
    }

    def waiting(partition: TopicPartition) -> int:
        if partition.topic in readers:
            # If the group has committed no offset yet, all messages wait.
            return max(0, ends[partition] - int(read.get(partition, begins[partition])))
        return ends[partition] - begins[partition] if partition.topic.endswith(".dlq") else 0

    names = sorted({partition.topic for partition in partitions})
    own = {name: [partition for partition in partitions if partition.topic == name] for name in names}
    return [
        QueueStats(name, sum(map(waiting, own[name])), sum(ends[partition] for partition in own[name]))
        for name in names
    ]


def _offsets(
    admin: KafkaAdminClient, partitions: Sequence[TopicPartition], which: OffsetSpec
) -> Mapping[TopicPartition, int]:
    if not partitions:
        return {}
    found = admin.list_partition_offsets(dict.fromkeys(partitions, which))
    return {partition: position.offset for partition, position in found.items()}

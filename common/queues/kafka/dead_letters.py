"""Finds the dead letters in Kafka: all messages in their topics, except for those that were settled.

Kafka can't delete single messages. So dropping a letter appends a tombstone with its offset to the topic. The tombstone
is newer than the letter, so Kafka keeps it at least as long.
"""

import json
import logging
import time
from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

from kafka import TopicPartition

from common.domain.errors import Unavailable, Unready
from common.domain.messages import split_batches
from common.queues.kafka.client.connections import REQUEST_TIMEOUT, KafkaConnections, end_offsets
from common.queues.kafka.client.errors import kafka_errors
from common.queues.kafka.client.internals import Consumer

log = logging.getLogger("dts.queue")

TOMBSTONE_HEADER = "settled"
LEGACY_GROUP = "dead-letters"
"""The consumer group in which earlier versions stored the settled letters. Its offsets expire."""
MAX_LETTERS_PER_TOPIC = 10_000
"""For how many letters per topic the bodies are kept."""
STALL_TIMEOUT = 10.0
"""Seconds without progress after which Kafka is considered unavailable."""
BATCH_SIZE = 2_000


class Position(NamedTuple):
    """The position of a letter."""

    partition: int
    offset: int


class DeadLetterReader:
    """Follows dead-letter topics. Each call reads only new messages. Not thread-safe.

    `bodies`: whether to keep the bodies of the newest MAX_LETTERS_PER_TOPIC letters per topic, or only to count them.
    """

    def __init__(self, connections: KafkaConnections, *, bodies: bool) -> None:
        self._connections = connections
        self._keeps_bodies = bodies
        self._consumer: Consumer | None = None
        self._next_offsets: dict[TopicPartition, int] = {}
        self._letters: dict[TopicPartition, dict[int, bytes]] = {}
        self._truncated: set[TopicPartition] = set()
        """Topics with more than MAX_LETTERS_PER_TOPIC letters, of which the older ones were dropped."""

    def unsettled(self, topics: Collection[str], timeout: float = 1.0) -> Mapping[str, int]:
        """Return the number of letters in each topic. Those that can't be read within so many seconds are included."""
        end_by_partition = self._read(topics, timeout)
        found = dict.fromkeys(topics, 0)
        for partition, end in end_by_partition.items():
            found[partition.topic] += len(self._letters[partition]) + end - self._next_offsets[partition]
        return found

    def letters(self, topics: Collection[str]) -> Mapping[str, Mapping[Position, bytes]]:
        """Return the letters in each topic, oldest first. Raises Unavailable."""
        for partition in [partition for partition in self._truncated if not self._letters[partition]]:
            self._forget(partition)
        end_by_partition = self._read(topics, None)
        return {
            topic: {
                Position(partition.partition, offset): body
                for partition in end_by_partition
                if partition.topic == topic
                for offset, body in self._letters[partition].items()
            }
            for topic in topics
        }

    def settle(self, topic: str, places: Sequence[Position]) -> int:
        """Mark letters as settled. Returns how many were not settled before. Raises Unavailable."""
        existing = [
            letter
            for letter in places
            if letter.offset in self._letters.get(TopicPartition(topic, letter.partition), ())
        ]
        self._connections.send(
            [
                (topic, None, *_encode_tombstone(part))
                for part in split_batches(existing, lambda _: 30, together=BATCH_SIZE)
            ]
        )
        for letter in existing:
            del self._letters[TopicPartition(topic, letter.partition)][letter.offset]
        return len(existing)

    def close(self) -> None:
        if self._consumer is not None:
            self._consumer.close(autocommit=False, timeout_ms=int(REQUEST_TIMEOUT * 500))
            self._consumer = None

    def _read(self, topics: Collection[str], timeout: float | None) -> Mapping[TopicPartition, int]:
        """Read up to the current ends of the topics, and return these."""
        if not topics:
            return {}
        if self._consumer is None:
            self._consumer = self._connections.consumer()
        consumer = self._consumer
        with kafka_errors():
            numbers = {topic: consumer.partitions_for_topic(topic) or () for topic in topics}
            partitions = [TopicPartition(topic, number) for topic in topics for number in sorted(numbers[topic])]
            first_offsets = (
                consumer.beginning_offsets(partitions, timeout_ms=int(REQUEST_TIMEOUT * 1000)) if partitions else {}
            )
        end_by_partition = end_offsets(consumer, partitions) if partitions else {}
        new = [partition for partition in partitions if partition not in self._next_offsets]
        for partition in partitions:
            if self._next_offsets.get(partition, 0) > end_by_partition[partition]:
                # The topic was deleted and created again.
                self._forget(partition)
            self._next_offsets[partition] = max(self._next_offsets.get(partition, 0), first_offsets[partition])
            left = self._letters.setdefault(partition, {})
            for offset in [offset for offset in left if offset < first_offsets[partition]]:
                del left[offset]
        self._catch_up(consumer, end_by_partition, timeout)
        self._migrate_legacy_offsets(new)
        return end_by_partition

    def _catch_up(
        self, consumer: Consumer, end_by_partition: Mapping[TopicPartition, int], timeout: float | None
    ) -> None:
        behind = [partition for partition, end in end_by_partition.items() if self._next_offsets[partition] < end]
        if not behind:
            return
        with kafka_errors():
            consumer.assign(behind)
            for partition in behind:
                consumer.seek(partition, self._next_offsets[partition])
            deadline = time.monotonic() + (timeout or STALL_TIMEOUT)
            while any(self._next_offsets[partition] < end_by_partition[partition] for partition in behind):
                if self._read_some(consumer, behind) and timeout is None:
                    deadline = time.monotonic() + STALL_TIMEOUT
                if time.monotonic() > deadline:
                    break
        if timeout is None and any(self._next_offsets[partition] < end_by_partition[partition] for partition in behind):
            raise Unavailable("Kafka is unavailable: it did not return the stored dead letters")

    def _read_some(self, consumer: Consumer, partitions: Sequence[TopicPartition]) -> bool:
        polled = consumer.poll(200, max_records=BATCH_SIZE)
        for partition, records in polled.items():
            for record in records:
                self._apply_record(partition, record.offset, record.value or b"", dict(record.headers))
        for partition in partitions:
            self._next_offsets[partition] = (
                consumer.position(partition, timeout_ms=int(REQUEST_TIMEOUT * 1000)) or self._next_offsets[partition]
            )
        return bool(polled)

    def _apply_record(self, partition: TopicPartition, offset: int, value: bytes, headers: Mapping[str, bytes]) -> None:
        if TOMBSTONE_HEADER in headers:
            for number, settled in json.loads(value)[TOMBSTONE_HEADER]:
                self._letters.setdefault(TopicPartition(partition.topic, number), {}).pop(settled, None)
            return
        left = self._letters[partition]
        left[offset] = value if self._keeps_bodies else b""
        if self._keeps_bodies and len(left) > MAX_LETTERS_PER_TOPIC:
            del left[min(left)]
            self._truncated.add(partition)

    def _migrate_legacy_offsets(self, partitions: Sequence[TopicPartition]) -> None:
        """Copy the settled offsets of earlier versions from their consumer group to tombstones in the topics."""
        if not any(self._letters[partition] for partition in partitions):
            return
        try:
            with self._connections.admin() as admin:
                known = admin.list_group_offsets([LEGACY_GROUP]).get(LEGACY_GROUP, {})
        except Unready as error:
            # A task-manager's user may lack access to that group. Users of `dts dlq` have it.
            log.debug("can't read the dead-letter offsets that earlier versions committed: %s", error)
            return
        for partition in partitions:
            if partition in known and known[partition].offset >= 0:
                beyond = decode_acked_offsets(known[partition].metadata)
                gone = [n for n in self._letters[partition] if n < known[partition].offset or n in beyond]
                self.settle(partition.topic, [Position(partition.partition, offset) for offset in gone])

    def _forget(self, partition: TopicPartition) -> None:
        self._next_offsets.pop(partition, None)
        self._letters.pop(partition, None)
        self._truncated.discard(partition)


def decode_acked_offsets(metadata: str | None) -> set[int]:
    """Read the settled offsets after a group's committed one from its metadata: numbers, or [first, last]."""
    try:
        found = json.loads(metadata or "[]")
        return {
            n for entry in found for n in (range(entry[0], entry[1] + 1) if isinstance(entry, list) else (int(entry),))
        }
    except ValueError, TypeError, LookupError:
        return set()


def _encode_tombstone(positions: Sequence[Position]) -> tuple[bytes, list[tuple[str, bytes]]]:
    return json.dumps({TOMBSTONE_HEADER: positions}).encode(), [(TOMBSTONE_HEADER, str(len(positions)).encode())]

"""Finds the dead letters in Kafka: all messages in their topics, except for those that were settled.

Kafka can't delete single messages. So dropping a letter appends a note with its offset to the topic. The note is
newer than the letter, so Kafka keeps it at least as long.
"""

import json
import logging
import time
from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

from kafka import TopicPartition

from common.domain.errors import Unavailable, Unready
from common.domain.messages import split_batches
from common.transports.kafka.client import REQUEST_TIMEOUT, KafkaConnections, end_offsets
from common.transports.kafka.errors import kafka_errors
from common.transports.kafka.internals import Consumer

log = logging.getLogger("dts.queue")

TOMBSTONE_HEADER = "settled"
"""The header of a note."""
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
        self._connections, self._bodies = connections, bodies
        self._consumer: Consumer | None = None
        self._next: dict[TopicPartition, int] = {}
        self._left: dict[TopicPartition, dict[int, bytes]] = {}
        self._beyond: set[TopicPartition] = set()
        """Topics with more than MAX_LETTERS_PER_TOPIC letters, of which the older ones were dropped."""

    def unsettled(self, topics: Collection[str], timeout: float = 1.0) -> Mapping[str, int]:
        """Return the number of letters in each topic. Those that can't be read within so many seconds are included."""
        ends = self._read(topics, timeout)
        found = dict.fromkeys(topics, 0)
        for partition, end in ends.items():
            found[partition.topic] += len(self._left[partition]) + end - self._next[partition]
        return found

    def letters(self, topics: Collection[str]) -> Mapping[str, Mapping[Position, bytes]]:
        """Return the letters in each topic, oldest first. Raises Unavailable."""
        for partition in [partition for partition in self._beyond if not self._left[partition]]:
            self._forget(partition)
        ends = self._read(topics, None)
        return {
            topic: {
                Position(partition.partition, offset): body
                for partition in ends
                if partition.topic == topic
                for offset, body in self._left[partition].items()
            }
            for topic in topics
        }

    def settle(self, topic: str, places: Sequence[Position]) -> int:
        """Mark letters as settled. Returns how many were not settled before. Raises Unavailable."""
        there = [
            letter for letter in places if letter.offset in self._left.get(TopicPartition(topic, letter.partition), ())
        ]
        self._connections.send(
            [(topic, None, *_note(part)) for part in split_batches(there, lambda _: 30, together=BATCH_SIZE)]
        )
        for letter in there:
            del self._left[TopicPartition(topic, letter.partition)][letter.offset]
        return len(there)

    def close(self) -> None:
        if self._consumer is not None:
            self._consumer.close(autocommit=False, timeout_ms=int(REQUEST_TIMEOUT * 500))
            self._consumer = None

    def _read(self, topics: Collection[str], within: float | None) -> Mapping[TopicPartition, int]:
        """Read up to the current ends of the topics, and return these."""
        if not topics:
            return {}
        if self._consumer is None:
            self._consumer = self._connections.consumer()
        consumer = self._consumer
        with kafka_errors():
            numbers = {topic: consumer.partitions_for_topic(topic) or () for topic in topics}
            partitions = [TopicPartition(topic, number) for topic in topics for number in sorted(numbers[topic])]
            begins = (
                consumer.beginning_offsets(partitions, timeout_ms=int(REQUEST_TIMEOUT * 1000)) if partitions else {}
            )
        ends = end_offsets(consumer, partitions) if partitions else {}
        new = [partition for partition in partitions if partition not in self._next]
        for partition in partitions:
            if self._next.get(partition, 0) > ends[partition]:
                # The topic was deleted and created again.
                self._forget(partition)
            self._next[partition] = max(self._next.get(partition, 0), begins[partition])
            left = self._left.setdefault(partition, {})
            for offset in [offset for offset in left if offset < begins[partition]]:
                del left[offset]
        self._catch_up(consumer, ends, within)
        self._take_over(new)
        return ends

    def _catch_up(self, consumer: Consumer, ends: Mapping[TopicPartition, int], within: float | None) -> None:
        behind = [partition for partition, end in ends.items() if self._next[partition] < end]
        if not behind:
            return
        with kafka_errors():
            consumer.assign(behind)
            for partition in behind:
                consumer.seek(partition, self._next[partition])
            give_up = time.monotonic() + (within or STALL_TIMEOUT)
            while any(self._next[partition] < ends[partition] for partition in behind):
                if self._read_some(consumer, behind) and within is None:
                    give_up = time.monotonic() + STALL_TIMEOUT
                if time.monotonic() > give_up:
                    break
        if within is None and any(self._next[partition] < ends[partition] for partition in behind):
            raise Unavailable("Kafka is away: it did not return the stored dead letters")

    def _read_some(self, consumer: Consumer, partitions: Sequence[TopicPartition]) -> bool:
        polled = consumer.poll(200, max_records=BATCH_SIZE)
        for partition, records in polled.items():
            for record in records:
                self._take(partition, record.offset, record.value or b"", dict(record.headers))
        for partition in partitions:
            self._next[partition] = (
                consumer.position(partition, timeout_ms=int(REQUEST_TIMEOUT * 1000)) or self._next[partition]
            )
        return bool(polled)

    def _take(self, partition: TopicPartition, offset: int, value: bytes, headers: Mapping[str, bytes]) -> None:
        if TOMBSTONE_HEADER in headers:
            for number, settled in json.loads(value)[TOMBSTONE_HEADER]:
                self._left.setdefault(TopicPartition(partition.topic, number), {}).pop(settled, None)
            return
        left = self._left[partition]
        left[offset] = value if self._bodies else b""
        if self._bodies and len(left) > MAX_LETTERS_PER_TOPIC:
            del left[min(left)]
            self._beyond.add(partition)

    def _take_over(self, partitions: Sequence[TopicPartition]) -> None:
        """Copy the settled offsets of earlier versions from their consumer group to notes in the topics."""
        if not any(self._left[partition] for partition in partitions):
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
                gone = [n for n in self._left[partition] if n < known[partition].offset or n in beyond]
                self.settle(partition.topic, [Position(partition.partition, offset) for offset in gone])

    def _forget(self, partition: TopicPartition) -> None:
        self._next.pop(partition, None)
        self._left.pop(partition, None)
        self._beyond.discard(partition)


def decode_acked_offsets(metadata: str | None) -> set[int]:
    """Read the settled offsets after a group's committed one from its metadata: numbers, or [first, last]."""
    try:
        found = json.loads(metadata or "[]")
        return {
            n for entry in found for n in (range(entry[0], entry[1] + 1) if isinstance(entry, list) else (int(entry),))
        }
    except (ValueError, TypeError, LookupError):
        return set()


def _note(positions: Sequence[Position]) -> tuple[bytes, list[tuple[str, bytes]]]:
    return json.dumps({TOMBSTONE_HEADER: positions}).encode(), [(TOMBSTONE_HEADER, str(len(positions)).encode())]

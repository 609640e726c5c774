"""A queue on a Kafka topic. Each destination has its own topic, and each reader its own offset."""

import json
import logging
import time
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

from kafka import OffsetAndMetadata, TopicPartition

from common.contracts import Message
from common.domain.errors import BadMessage, Unavailable
from common.queues.kafka.client.connection_errors import NoBroker
from common.queues.kafka.client.connections import (
    MAX_MESSAGE_BYTES,
    REQUEST_TIMEOUT,
    STUCK_MEMBER_TIMEOUT,
    KafkaConnections,
    Topic,
    end_offsets,
)
from common.queues.kafka.client.errors import kafka_errors, translate_error
from common.queues.kafka.client.internals import Consumer, connection_errors
from common.queues.kafka.dead_letters import decode_acked_offsets
from common.text.timestamps import from_datetime

log = logging.getLogger("dts.queue")

MIN_POLL_TIMEOUT = 0.05
"""The shortest poll in seconds, because messages have to be fetched first."""
DEAD_LETTER_SUFFIX = ".dlq"
DEAD_LETTER_RETENTION = 30 * 86_400.0
"""Seconds."""
EXCERPT_BYTES = 65_536
"""How many bytes to keep of a message that is too large for the dead-letter topic."""
MAX_REASON_CHARS = 2_000
MAX_METADATA_BYTES = 4_000
"""The largest metadata of an offset, in bytes: Kafka's default for offset.metadata.max.bytes."""
Headers = list[tuple[str, bytes]]
_Unreadable = tuple[TopicPartition, int, bytes, str]
"""An invalid message: its partition, offset and body, and the reason."""


@dataclass(frozen=True, slots=True)
class Codec[T]:
    """Encodes and decodes messages. `decode` raises BadMessage for invalid ones.

    Messages with the same `key` keep their order. `headers` describe a message without its body.
    """

    encode: Callable[[T], str | bytes]
    decode: Callable[[bytes], T]
    key: Callable[[T], str] | None = None
    headers: Callable[[T], Headers] = lambda _: []


class KafkaQueue[T]:
    """The Queue on a Kafka topic, for one consumer. The topic is created if it is missing.

    `group` is the consumer group that stores its offset. Without one, it begins at the end, with messages
    sent after `open`, and `ack` does nothing. If the topic is `shared`, several handles of a reader share its
    partitions, and the others take over those of a silent one. Otherwise there is one handle at a time, and the last
    one that opens continues after the last `ack`. `rejected` is the number of dead letters from this handle.
    """

    def __init__(
        self,
        connections: KafkaConnections,
        topic: Topic,
        group: str,
        codec: Codec[T],
        *,
        shared: bool = False,
        session_timeout: float = 10.0,
    ) -> None:
        self._connections = connections
        self._topic = topic
        self._group = group
        self._codec = codec
        self._decode = codec.decode
        self._shared = shared
        self._session_timeout = session_timeout
        self._consumer: Consumer | None = None
        self._unacked_bodies: dict[str, bytes] = {}
        """Messages that were taken and not acknowledged: id -> original body."""
        self._unacked_partitions: set[TopicPartition] = set()
        """Partitions with messages that were taken and may not be acknowledged yet."""
        self._committed_offsets: dict[TopicPartition, int] = {}
        """The group's offset in each partition: all earlier messages are acknowledged."""
        self._acked_ahead: dict[TopicPartition, set[int]] = {}
        """Offsets after the committed one that were acknowledged individually, and must not be delivered again."""
        self._was_connected = False
        """Whether the consumer was ever connected. If not, it may still be connecting."""
        self._joining_since: float | None = None
        """The monotonic time since which it has been connected and waiting to join its group."""
        self.rejected = 0

    @property
    def _topic_name(self) -> str:
        return self._connections.actual_name(self._topic)

    @property
    def _dead_letter_topic(self) -> Topic:
        return dead_letter_topic(self._topic_name)

    def put(self, bodies: Iterable[T]) -> None:
        """Encode the messages, and send them to the topic."""
        to_send = list(bodies)
        if not to_send:
            return
        self._connections.ensure_topics([self._topic])
        messages = []
        for body in to_send:
            text = self._codec.encode(body)
            value = text.encode(errors="surrogateescape") if isinstance(text, str) else text
            key = self._codec.key(body).encode() if self._codec.key else None
            messages.append((self._topic_name, key, value, self._codec.headers(body)))
        self._connections.send(messages)

    def open(self) -> None:
        """Set the offset at which reading begins; later calls do nothing. Raises Unavailable."""
        self._open_consumer()

    def _open_consumer(self) -> Consumer:
        """Return the consumer. The first call creates it, and the topic if that is missing."""
        if self._consumer is not None:
            return self._consumer
        self._connections.ensure_topics([self._topic])
        consumer = self._connections.consumer(self._group or None, self._session_timeout)
        try:
            with kafka_errors():
                self._set_start_offset(consumer)
        except Exception:
            consumer.close(timeout_ms=0)
            # The topic may have been deleted meanwhile, so the next call must create it again.
            self._connections.mark_unchecked(self._topic)
            raise
        self._consumer = consumer
        return consumer

    def take(self, limit: int, timeout: float) -> Sequence[Message[T]]:
        """Return up to `limit` messages. Invalid ones are moved to the dead-letter topic."""
        consumer = self._open_consumer()
        with kafka_errors():
            polled = consumer.poll(int(max(timeout, MIN_POLL_TIMEOUT) * 1000), max_records=limit)
            if not polled and timeout < MIN_POLL_TIMEOUT and self._has_unread_messages(consumer):
                # Existing messages are returned even with a timeout of 0, but the first poll was too short for them.
                polled = consumer.poll(int(REQUEST_TIMEOUT * 1000), max_records=limit)
        self._check_connection(consumer, has_received=bool(polled))
        messages, unreadable = self._decode_records(polled)
        try:
            self._move_to_dead_letters(unreadable)
        except Exception:
            # None of these messages was returned. They must be delivered again, or the next `ack` would include them.
            for partition in polled.keys() & consumer.assignment():
                consumer.seek(partition, polled[partition][0].offset)
            raise
        return messages

    def _decode_records(
        self, polled: Mapping[TopicPartition, Sequence[Any]]
    ) -> tuple[list[Message[T]], list[_Unreadable]]:
        """Return the valid messages among these records, and the invalid ones."""
        messages: list[Message[T]] = []
        unreadable: list[_Unreadable] = []
        for partition, records in polled.items():
            self._unacked_partitions.add(partition)
            for record in records:
                if record.offset in self._acked_ahead.get(partition, ()):
                    continue
                body = record.value or b""
                message_id = f"{partition.partition}-{record.offset}"
                try:
                    messages.append(Message(message_id, self._decode(body)))
                    self._unacked_bodies[message_id] = body
                except Exception as error:  # noqa: BLE001
                    # Catch unexpected errors of `decode` too: the message would be delivered again and block the
                    # reader for ever.
                    reason = str(error) if isinstance(error, BadMessage) else repr(error)
                    unreadable.append((partition, record.offset, body, reason[:MAX_REASON_CHARS]))
        return messages, unreadable

    def ack(self) -> None:
        """Acknowledge all messages that were taken, by committing the consumer's position in each partition."""
        self._unacked_bodies.clear()
        if self._consumer is None or not self._group:
            return
        with kafka_errors():
            # After a rebalance, only a partition's new consumer may commit its offset.
            self._unacked_partitions &= self._consumer.assignment()
            positions = self._read_positions(self._consumer)
            without_position = {partition for partition, offset in positions.items() if offset is None}
            new_offsets = {
                partition: offset
                for partition, offset in positions.items()
                if offset is not None and self._committed_offsets.get(partition) != offset
            }
            if new_offsets:
                self._forget_acked_before(new_offsets)
                self._commit(self._consumer, new_offsets)
            # The next `ack` tries these partitions again. If the commit has raised, it tries all of them again.
            self._unacked_partitions = without_position

    def _read_positions(self, consumer: Consumer) -> dict[TopicPartition, int | None]:
        """Return the next offset to read in each partition with unacknowledged messages, or None after a timeout."""
        # Ask the consumer instead of using the last offset taken here. After a rebalance, another consumer may have
        # committed a later offset.
        timeout_ms = int(REQUEST_TIMEOUT * 1000)
        return {
            partition: consumer.position(partition, timeout_ms=timeout_ms) for partition in self._unacked_partitions
        }

    def _forget_acked_before(self, new_offsets: Mapping[TopicPartition, int]) -> None:
        """Forget the individually acknowledged offsets that a commit of `new_offsets` covers."""
        self._acked_ahead = {
            partition: {offset for offset in acked if offset >= new_offsets.get(partition, 0)}
            for partition, acked in self._acked_ahead.items()
        }

    def reject(self, message: Message[T], reason: str) -> None:
        """Move a message that was taken to the dead-letter topic."""
        body = self._unacked_bodies.pop(message.id, None)
        if body is not None:
            partition, _, offset = message.id.partition("-")
            self._move_to_dead_letters([(TopicPartition(self._topic_name, int(partition)), int(offset), body, reason)])

    def settle(self, message: Message[T]) -> bool:
        """Acknowledge a single message. Returns whether this handle had taken it and not acknowledged it yet."""
        if self._unacked_bodies.pop(message.id, None) is None:
            return False
        partition, _, offset = message.id.partition("-")
        self._ack_individually([(TopicPartition(self._topic_name, int(partition)), int(offset))])
        return True

    def close(self) -> None:
        if self._consumer is not None:
            self._consumer.close(autocommit=False, timeout_ms=int(REQUEST_TIMEOUT * 500))
            self._consumer = None

    def _set_start_offset(self, consumer: Consumer) -> None:
        """Set where the consumer begins: at its group's committed offset, or without a group at the topic's end."""
        if self._shared:
            # Several consumers share the topic, so Kafka assigns the partitions and sets their offsets.
            consumer.subscribe([self._topic_name])
            return
        timeout_ms = int(REQUEST_TIMEOUT * 1000)
        partitions = self._connections.partitions(self._topic)
        consumer.assign(partitions)
        if not self._group:
            for partition, end in end_offsets(consumer, partitions).items():
                consumer.seek(partition, end)
            return
        for partition in partitions:
            committed = consumer.committed(partition, metadata=True, timeout_ms=timeout_ms)
            if committed is not None and committed.offset >= 0:
                self._committed_offsets[partition] = committed.offset
                # The commit's metadata lists later messages that are already acknowledged. They will be skipped.
                self._acked_ahead[partition] = decode_acked_offsets(committed.metadata)
                consumer.seek(partition, committed.offset)
            else:
                consumer.seek_to_beginning(partition)
            if consumer.position(partition, timeout_ms=timeout_ms) is None:
                raise Unavailable(f"Kafka is unavailable: it did not return the first offset of {self._topic_name}")

    def _check_connection(self, consumer: Consumer, *, has_received: bool) -> None:
        """Raise Unavailable if the consumer has lost its connection, or can't join its group.

        In both cases, an empty poll does not mean that the queue is empty.
        """
        connected = has_received or consumer.is_connected
        is_waiting_for_group = not has_received and connected and consumer.is_joining
        if not is_waiting_for_group:
            self._joining_since = None
        elif self._joining_since is None:
            self._joining_since = time.monotonic()
        elif time.monotonic() - self._joining_since > self._session_timeout + 2 * STUCK_MEMBER_TIMEOUT:
            raise Unavailable(
                f"Kafka answers, but does not form the consumer group {self._group}; its log says why. "
                "If its disk was full, see `dts docs troubleshooting#after-kafkas-disk-was-full`"
            )
        if connected:
            self._was_connected = True
        elif self._was_connected:
            raise translate_error(NoBroker(connection_errors(consumer)))

    def _has_unread_messages(self, consumer: Consumer) -> bool:
        """Return whether the topic has messages that were not taken yet."""
        assigned: Collection[TopicPartition] = consumer.assignment()
        end_offset_by_partition = end_offsets(consumer, assigned) if assigned else {}
        return any(
            (consumer.position(partition, timeout_ms=1000) or 0) < end
            for partition, end in end_offset_by_partition.items()
        )

    def _move_to_dead_letters(self, letters: Sequence[_Unreadable]) -> None:
        """Store dead letters, each with position, original body and reason, and then acknowledge their messages."""
        if not letters:
            return
        self._connections.ensure_topics([self._dead_letter_topic])
        rejected_at = from_datetime(datetime.now(UTC))
        dead_letters = [
            _DeadLetter(f"{partition.partition}-{offset}", rejected_at, reason, body)
            for partition, offset, body, reason in letters
        ]
        try:
            self._connections.send(
                [(self._dead_letter_topic.name, None, letter.encode(), []) for letter in dead_letters]
            )
        except BadMessage:
            # A topic that was created by hand may have a lower limit.
            for letter in dead_letters:
                self._connections.send([(self._dead_letter_topic.name, None, letter.excerpt(MAX_REASON_CHARS), [])])
        self.rejected += len(letters)
        for partition, offset, _, reason in letters:
            message_id = f"{partition.partition}-{offset}"
            log.warning(
                "message %s of %s can't be read, and was moved to %s: %s",
                message_id,
                partition.topic,
                self._dead_letter_topic.name,
                reason,
            )
        self._ack_individually([(partition, offset) for partition, offset, *_ in letters])

    def _ack_individually(self, positions: Sequence[tuple[TopicPartition, int]]) -> None:
        """Acknowledge single messages. Kafka stores one offset per group, so later ones go into its metadata."""
        for partition, offset in positions:
            self._acked_ahead.setdefault(partition, set()).add(offset)
        if self._group and not self._shared:
            with kafka_errors():
                self._commit(
                    self._open_consumer(),
                    {partition: self._committed_offsets.get(partition, 0) for partition, _ in positions},
                )

    def _commit(self, consumer: Consumer, positions: Mapping[TopicPartition, int]) -> None:
        """Commit these offsets. Later offsets that are already acknowledged go into the metadata of the commit."""
        offsets = {}
        for partition, position in positions.items():
            acked_ahead = self._acked_ahead.setdefault(partition, set())
            # Move past the acknowledged messages that follow directly.
            offset = position
            while offset in acked_ahead:
                acked_ahead.discard(offset)
                offset += 1
            offsets[partition] = OffsetAndMetadata(offset, _encode_acked_offsets(acked_ahead), leader_epoch=-1)
        consumer.commit(offsets, timeout_ms=int(REQUEST_TIMEOUT * 1000))
        self._committed_offsets |= {partition: committed.offset for partition, committed in offsets.items()}


@dataclass(frozen=True, slots=True)
class _DeadLetter:
    id: str
    at: str
    reason: str
    body: bytes

    def encode(self) -> bytes:
        """Encode it as JSON, shortened if it is too large for Kafka."""
        whole = self._to_json(self.reason, self.body)
        return whole if len(whole) < MAX_MESSAGE_BYTES - 1_000 else self.excerpt(EXCERPT_BYTES)

    def excerpt(self, max_bytes: int) -> bytes:
        """Return the letter with only the first `max_bytes` bytes of its body."""
        if len(self.body) <= max_bytes:
            return self._to_json(self.reason, self.body)
        longer_reason = (
            f"{self.reason}; too large to be kept whole: these are the first {max_bytes:,} of {len(self.body):,} bytes"
        )
        return self._to_json(longer_reason, self.body[:max_bytes], bytes=len(self.body))

    def _to_json(self, reason: str, body: bytes, **extra_fields: int) -> bytes:
        letter: dict[str, Any] = {"id": self.id, "at": self.at, "reason": reason, **extra_fields}
        try:
            return json.dumps({**letter, "body": body.decode()}, ensure_ascii=False).encode()
        except UnicodeError:
            # Bytes that are not UTF-8 become escaped surrogates of six bytes each.
            return json.dumps({**letter, "body": body.decode(errors="surrogateescape")}).encode()


def _encode_acked_offsets(offsets: set[int]) -> str:
    """Encode offsets as JSON ranges, [first, last], for the metadata of a commit.

    Ranges that don't fit are left out, so their messages are delivered again after a restart.
    """
    ranges: list[list[int]] = []
    for offset in sorted(offsets):
        continues_last_range = ranges and ranges[-1][1] == offset - 1
        if continues_last_range:
            ranges[-1][1] = offset
        else:
            ranges.append([offset, offset])
    text = json.dumps(ranges, separators=(",", ":"))
    while len(text) > MAX_METADATA_BYTES:
        fitting_count = len(ranges) * MAX_METADATA_BYTES // len(text)
        ranges = ranges[:fitting_count]
        text = json.dumps(ranges, separators=(",", ":"))
    return text if ranges else ""


def dead_letter_topic(name: str) -> Topic:
    """Return the topic for the invalid messages of the topic `name`."""
    return Topic(f"{name}{DEAD_LETTER_SUFFIX}", 1, DEAD_LETTER_RETENTION)

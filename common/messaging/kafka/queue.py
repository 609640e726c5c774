"""A queue on a Kafka topic. Each destination has its own topic, and each reader its own offset."""

import json
import logging
import time
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any, Generic, TypeVar

from kafka import OffsetAndMetadata, TopicPartition

from common.contracts import Message
from common.domain.errors import BadMessage, Unavailable
from common.messaging.kafka.dead_letters import decode_acked_offsets
from common.text.timestamps import from_datetime
from common.transports.kafka.client import (
    MAX_MESSAGE_BYTES,
    REQUEST_TIMEOUT,
    STUCK_MEMBER_TIMEOUT,
    KafkaConnections,
    Topic,
    end_offsets,
)
from common.transports.kafka.errors import kafka_errors
from common.transports.kafka.internals import Consumer

T = TypeVar("T")
log = logging.getLogger("dts.queue")

MIN_POLL_TIMEOUT = 0.05
"""The shortest poll in seconds, because messages have to be fetched first."""
DEAD_LETTER_SUFFIX = ".dlq"
"""The suffix of dead-letter topics."""
DEAD_LETTER_RETENTION = 30 * 86_400.0
"""Seconds."""
EXCERPT_BYTES = 65_536
"""How many bytes to keep of a message that is too large for the dead-letter topic."""
MAX_REASON_CHARS = 2_000
"""Characters."""
MAX_METADATA_BYTES = 4_000
"""The largest metadata of an offset, in bytes: Kafka's default for offset.metadata.max.bytes."""
Headers = list[tuple[str, bytes]]
_Unreadable = tuple[TopicPartition, int, bytes, str]
"""An invalid message: its partition, offset and body, and the reason."""


@dataclass(frozen=True, slots=True)
class Codec(Generic[T]):
    """Encodes and decodes messages. `decode` raises BadMessage for invalid ones.

    Messages with the same `key` keep their order. `headers` describe a message without its body.
    """

    encode: Callable[[T], str | bytes]
    decode: Callable[[bytes], T]
    key: Callable[[T], str] | None = None
    headers: Callable[[T], Headers] = lambda _: []


class KafkaQueue(Generic[T]):
    """A reader's handle on a topic, which is created if it is missing.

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
        self._connections, self._topic, self._group, self._codec = connections, topic, group, codec
        self._decode = codec.decode
        self._shared, self._session = shared, session_timeout
        self._consumer: Consumer | None = None
        self._bodies: dict[str, bytes] = {}
        """Messages that were taken and not acknowledged: id -> original body."""
        self._taken: set[TopicPartition] = set()
        """Partitions with messages that were taken and may not be acknowledged yet."""
        self._settled: dict[TopicPartition, int] = {}
        """The group's committed offset: all earlier messages are settled."""
        self._skipped: dict[TopicPartition, set[int]] = {}
        """Settled offsets after the committed one."""
        self._was_connected = False
        """Whether the consumer was ever connected. If not, it may still be connecting."""
        self._joining_since: float | None = None
        """The monotonic time since which it has been connected and waiting to join its group."""
        self.rejected = 0

    @property
    def _name(self) -> str:
        return self._connections.actual_name(self._topic)

    @property
    def _dead(self) -> Topic:
        return dead_letter_topic(self._name)

    def put(self, bodies: Iterable[T]) -> None:
        waiting = list(bodies)
        if not waiting:
            return
        self._connections.ensure_topics([self._topic])
        messages = []
        for body in waiting:
            text = self._codec.encode(body)
            value = text.encode(errors="surrogateescape") if isinstance(text, str) else text
            key = self._codec.key(body).encode() if self._codec.key else None
            messages.append((self._name, key, value, self._codec.headers(body)))
        self._connections.send(messages)

    def open(self) -> None:
        """Set the offset at which reading begins; later calls do nothing. Raises Unavailable."""
        self._opened()

    def _opened(self) -> Consumer:
        if self._consumer is not None:
            return self._consumer
        self._connections.ensure_topics([self._topic])
        consumer = self._connections.consumer(self._group or None, self._session)
        try:
            with kafka_errors():
                self._set_start_offset(consumer)
        except Exception:
            consumer.close(timeout_ms=0)
            # If the topic was deleted meanwhile, nobody else may ever create it again.
            self._connections.mark_unchecked(self._topic)
            raise
        self._consumer = consumer
        return consumer

    def take(self, limit: int, timeout: float) -> Sequence[Message[T]]:
        consumer = self._opened()
        with kafka_errors():
            polled = consumer.poll(int(max(timeout, MIN_POLL_TIMEOUT) * 1000), max_records=limit)
            if not polled and timeout < MIN_POLL_TIMEOUT and self._left(consumer):
                # Existing messages are returned even with a timeout of 0; they only have to be fetched.
                polled = consumer.poll(int(REQUEST_TIMEOUT * 1000), max_records=limit)
        self._notice(consumer, brought=bool(polled))
        messages, unreadable = self._decoded(polled)
        try:
            self._dead_letter(unreadable)
        except Exception:
            # None of these messages was returned. They must be delivered again, or the next `ack` would include them.
            for partition in polled.keys() & consumer.assignment():
                consumer.seek(partition, polled[partition][0].offset)
            raise
        return messages

    def _decoded(self, polled: Mapping[TopicPartition, Sequence[Any]]) -> tuple[list[Message[T]], list[_Unreadable]]:
        """Return the valid messages among these records, and the invalid ones."""
        messages: list[Message[T]] = []
        unreadable: list[_Unreadable] = []
        for partition, records in polled.items():
            self._taken.add(partition)
            for record in records:
                if record.offset in self._skipped.get(partition, ()):
                    continue
                body, number = record.value or b"", f"{partition.partition}-{record.offset}"
                try:
                    messages.append(Message(number, self._decode(body)))
                    self._bodies[number] = body
                except Exception as error:  # noqa: BLE001
                    # Catch unexpected errors of `decode` too: the message would be delivered again and block the
                    # reader for ever.
                    reason = str(error) if isinstance(error, BadMessage) else repr(error)
                    unreadable.append((partition, record.offset, body, reason[:MAX_REASON_CHARS]))
        return messages, unreadable

    def ack(self) -> None:
        self._bodies.clear()
        if self._consumer is None or not self._group:
            return
        with kafka_errors():
            # Partitions that moved to another handle are acknowledged there.
            self._taken &= self._consumer.assignment()
            # Don't use the remembered offset: another handle may have had the partition meanwhile and committed more.
            within = int(REQUEST_TIMEOUT * 1000)
            reached = {partition: self._consumer.position(partition, timeout_ms=within) for partition in self._taken}
            moved = {
                partition: at
                for partition, at in reached.items()
                if at is not None and self._settled.get(partition) != at
            }
            if moved:
                self._skipped = {
                    partition: {n for n in gone if n >= moved.get(partition, 0)}
                    for partition, gone in self._skipped.items()
                }
                self._commit(self._consumer, moved)
            # Cleared last, so that the next `ack` repeats commits that failed because of a rebalance.
            self._taken = {partition for partition, at in reached.items() if at is None}

    def reject(self, message: Message[T], reason: str) -> None:
        body = self._bodies.pop(message.id, None)
        if body is not None:
            partition, _, offset = message.id.partition("-")
            self._dead_letter([(TopicPartition(self._name, int(partition)), int(offset), body, reason)])

    def settle(self, message: Message[T]) -> bool:
        """Acknowledge a single message. Returns whether this handle had taken it and not acknowledged it yet."""
        if self._bodies.pop(message.id, None) is None:
            return False
        partition, _, offset = message.id.partition("-")
        self._skip([(TopicPartition(self._name, int(partition)), int(offset))])
        return True

    def close(self) -> None:
        if self._consumer is not None:
            self._consumer.close(autocommit=False, timeout_ms=int(REQUEST_TIMEOUT * 500))
            self._consumer = None

    def _set_start_offset(self, consumer: Consumer) -> None:
        if self._shared:
            consumer.subscribe([self._name])
            return
        within = int(REQUEST_TIMEOUT * 1000)
        partitions = self._connections.partitions(self._topic)
        consumer.assign(partitions)
        if not self._group:
            for partition, end in end_offsets(consumer, partitions).items():
                consumer.seek(partition, end)
            return
        for partition in partitions:
            known = consumer.committed(partition, metadata=True, timeout_ms=within)
            if known is not None and known.offset >= 0:
                self._settled[partition] = known.offset
                self._skipped[partition] = decode_acked_offsets(known.metadata)
                consumer.seek(partition, known.offset)
            else:
                consumer.seek_to_beginning(partition)
            if consumer.position(partition, timeout_ms=within) is None:
                raise Unavailable(f"Kafka is away: it did not return the first offset of {self._name}")

    def _notice(self, consumer: Consumer, *, brought: bool) -> None:
        """Raise Unavailable without a connection or a group: then an empty poll does not mean an empty queue."""
        connected = brought or consumer.is_connected
        if brought or not connected or not consumer.is_joining:
            self._joining_since = None
        elif self._joining_since is None:
            self._joining_since = time.monotonic()
        elif time.monotonic() - self._joining_since > self._session + 2 * STUCK_MEMBER_TIMEOUT:
            raise Unavailable(
                f"Kafka answers, but does not form the consumer group {self._group}; its log says why. "
                "If its disk was full, see `dts docs troubleshooting#after-kafkas-disk-was-full`"
            )
        if connected:
            self._was_connected = True
        elif self._was_connected:
            raise Unavailable("Kafka is away: no broker is connected")

    def _left(self, consumer: Consumer) -> bool:
        """Return whether the topic has messages that were not taken yet."""
        ours: Collection[TopicPartition] = consumer.assignment()
        end_offset_by_partition = end_offsets(consumer, ours) if ours else {}
        return any(
            (consumer.position(partition, timeout_ms=1000) or 0) < end
            for partition, end in end_offset_by_partition.items()
        )

    def _dead_letter(self, letters: Sequence[_Unreadable]) -> None:
        """Store dead letters, each with position, original body and reason, before their messages are settled."""
        if not letters:
            return
        self._connections.ensure_topics([self._dead])
        at = from_datetime(datetime.now(UTC))
        found = [
            _DeadLetter(f"{partition.partition}-{offset}", at, reason, body)
            for partition, offset, body, reason in letters
        ]
        try:
            self._connections.send([(self._dead.name, None, letter.encode(), []) for letter in found])
        except BadMessage:
            # A topic that was created by hand may have a lower limit.
            for letter in found:
                self._connections.send([(self._dead.name, None, letter.excerpt(MAX_REASON_CHARS), [])])
        self.rejected += len(letters)
        for partition, offset, _, reason in letters:
            number = f"{partition.partition}-{offset}"
            what = (number, partition.topic, self._dead.name, reason)
            log.warning("message %s of %s can't be read, and was moved to %s: %s", *what)
        self._skip([(partition, offset) for partition, offset, *_ in letters])

    def _skip(self, positions: Sequence[tuple[TopicPartition, int]]) -> None:
        """Settle single messages. Kafka stores one offset per reader, and later settled ones go into its metadata."""
        for partition, offset in positions:
            self._skipped.setdefault(partition, set()).add(offset)
        if self._group and not self._shared:
            with kafka_errors():
                self._commit(self._opened(), {partition: self._settled.get(partition, 0) for partition, _ in positions})

    def _commit(self, consumer: Consumer, positions: Mapping[TopicPartition, int]) -> None:
        offsets = {}
        for partition, at in positions.items():
            gone = self._skipped.setdefault(partition, set())
            while at in gone:
                gone.discard(at)
                at += 1  # noqa: PLW2901
            offsets[partition] = OffsetAndMetadata(at, _noted(gone), -1)
        consumer.commit(offsets, timeout_ms=int(REQUEST_TIMEOUT * 1000))
        self._settled |= {partition: position.offset for partition, position in offsets.items()}


@dataclass(frozen=True, slots=True)
class _DeadLetter:
    """A dead letter."""

    id: str
    at: str
    reason: str
    body: bytes

    def encode(self) -> bytes:
        """Encode it as JSON, shortened if it is too large for Kafka."""
        whole = self._encoded(self.reason, self.body)
        return whole if len(whole) < MAX_MESSAGE_BYTES - 1_000 else self.excerpt(EXCERPT_BYTES)

    def excerpt(self, most: int) -> bytes:
        """Return the letter with only the first `most` bytes of its body."""
        if len(self.body) <= most:
            return self._encoded(self.reason, self.body)
        cut = f"{self.reason}; too large to be kept whole: these are the first {most:,} of {len(self.body):,} bytes"
        return self._encoded(cut, self.body[:most], bytes=len(self.body))

    def _encoded(self, reason: str, body: bytes, **more: int) -> bytes:
        letter: dict[str, Any] = {"id": self.id, "at": self.at, "reason": reason, **more}
        try:
            return json.dumps({**letter, "body": body.decode()}, ensure_ascii=False).encode()
        except UnicodeError:
            # Bytes that are not UTF-8 become escaped surrogates of six bytes each.
            return json.dumps({**letter, "body": body.decode(errors="surrogateescape")}).encode()


def _noted(offsets: set[int]) -> str:
    """Encode settled offsets as ranges, [first, last]. Those that don't fit are delivered again after a restart."""
    runs: list[list[int]] = []
    for offset in sorted(offsets):
        if runs and runs[-1][1] == offset - 1:
            runs[-1][1] = offset
        else:
            runs.append([offset, offset])
    while len(text := json.dumps(runs, separators=(",", ":"))) > MAX_METADATA_BYTES:
        runs = runs[: len(runs) * MAX_METADATA_BYTES // len(text)]
    return text if runs else ""


def dead_letter_topic(name: str) -> Topic:
    """Return the topic for the invalid messages of the topic `name`. Internal."""
    return Topic(f"{name}{DEAD_LETTER_SUFFIX}", 1, DEAD_LETTER_RETENTION)

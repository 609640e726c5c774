"""The connection of a process to Kafka: its producer and consumers, topics with explicit settings, and dts' errors.

https://kafka.apache.org/documentation/#configuration
"""

import logging
import threading
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from types import MappingProxyType
from typing import Any

from kafka import KafkaAdminClient, TopicPartition
from kafka.errors import KafkaError

from common.domain.errors import BadMessage, BadSetting, Unanswered, Unavailable, Unready
from common.queues.kafka.client.bootstrap import bootstrap
from common.queues.kafka.client.errors import kafka_errors, translate_error
from common.queues.kafka.client.internals import Admin, Consumer, Producer
from common.queues.kafka.client.topic_creation import Refusal, create_topics
from common.queues.kafka.client.topic_settings import (
    REQUIRED_SETTINGS,
    add_size_limit,
    correct_settings,
    is_replaceable,
    size_limit,
)

CONNECT_TIMEOUT = 3.0
"""The time limit for the first connection, in seconds."""
REQUEST_TIMEOUT = 4.0
"""The time limit for a request, in seconds."""
DELIVERY_TIMEOUT = 5.0
"""The time limit for storing a message, in seconds. It may still be stored after that."""
FETCH_MAX_WAIT = 2.0
"""How many seconds the broker waits for a message before it replies that there is none. Each reply costs time."""
GROUP_FETCH_MAX_WAIT = 1.0
"""The same for a member of a group, which gets messages from newly assigned partitions only after the last reply."""
STUCK_MEMBER_TIMEOUT = 10.0
"""How much longer than its session a group waits for a member that does not poll, in seconds.

After its start, a broker may wait that long even for a member that is gone. Meanwhile nobody in the group reads.
"""
MAX_MESSAGE_BYTES = 2 * 1_048_576

# The client would log each lost connection and each attempt. dts logs an outage once.
logging.getLogger("kafka").setLevel(logging.CRITICAL)

_COMMON: Mapping[str, Any] = {
    "bootstrap_timeout_ms": int(CONNECT_TIMEOUT * 1000),
    "request_timeout_ms": int(REQUEST_TIMEOUT * 1000),
    # The default of 30 s would delay the reconnect by up to that long after the broker is back.
    "reconnect_backoff_max_ms": 1_000,
}
_NO_METRICS: Mapping[str, Any] = {
    # These metrics are not used, and cost time.
    "metrics_enabled": False,
}


@dataclass(frozen=True, slots=True)
class Topic:
    """A topic with its settings. Its `retention` is in seconds.

    Kafka refuses a topic whose name differs from that of another only in '.' and '_'. Then `fallback_name` is its name.
    """

    name: str
    partitions: int
    retention: float
    fallback_name: str = ""
    retention_bytes: int = field(default=0, kw_only=True)
    """The size of a partition beyond which its oldest messages are deleted; 0 for the default of the broker."""

    @property
    def settings(self) -> dict[str, Any]:
        """The options with which Kafka's admin client creates this topic."""
        retention_ms = int(self.retention * 1000)
        return {
            "num_partitions": self.partitions,
            # Use the broker's default, because the possible replication factor depends on the cluster.
            "replication_factor": -1,
            "configs": {
                **REQUIRED_SETTINGS,
                "retention.ms": retention_ms,
                # Kafka deletes whole segments, so with segments of a week, messages would be kept for a week.
                "segment.ms": max(60_000, retention_ms // 4),
                "max.message.bytes": MAX_MESSAGE_BYTES,
                **size_limit(self.retention_bytes),
            },
        }


class KafkaConnections:
    """Connections to a Kafka cluster, created on demand. Thread-safe, but its consumers are not."""

    def __init__(self, servers: str, name: str, access: Mapping[str, Any] = MappingProxyType({})) -> None:
        """`servers` is like kafka1:9092,kafka2:9092. `name` identifies this client in the broker's logs.

        `access` has the options for authentication and TLS (see common.queues.kafka.access).
        """
        self._servers = [server.strip() for server in servers.split(",") if server.strip()]
        if not self._servers or any(not server.rpartition(":")[2].isdigit() for server in self._servers):
            raise BadSetting(f"DTS_KAFKA: {servers!r} is not a list of Kafka brokers; write kafka1:9092,kafka2:9092")
        self._name = name
        self._options = {**_COMMON, **access}
        self._lock = threading.Lock()
        self._producer: Producer | None = None
        # A lock of its own, so that no message waits for a request to a silent broker.
        self._admin_lock = threading.Lock()
        self._admin: KafkaAdminClient | None = None
        self._checked_topics: set[str] = set()
        self._actual_names: dict[str, str] = {}
        """The actual names of topics that could not have their usual name."""

    def send(self, messages: Sequence[tuple[str, bytes | None, bytes, list[tuple[str, bytes]]]]) -> None:
        """Send messages, each with topic, key, value and headers. Returns when the broker has stored all of them.

        Raises Unavailable if none was sent, Unanswered if some may have been stored, BadMessage if one is too large.
        """
        if not messages:
            return
        producer = self._shared_producer()
        sent = 0
        try:
            confirmations = []
            for topic, key, value, headers in messages:
                confirmations.append(producer.send(topic, value, key, headers))
                sent += 1
            for confirmation in confirmations:
                confirmation.get(DELIVERY_TIMEOUT + 1)
        except KafkaError as error:
            translated = translate_error(error)
            # A failed message leaves a gap in the producer's sequence numbers, unless it was refused before it got one.
            was_refused_locally = isinstance(translated, BadMessage) and sent < len(messages)
            if not was_refused_locally:
                self._discard_producer(producer)
            if sent and type(translated) is Unavailable:
                raise Unanswered(f"Kafka did not confirm: {translated}") from error
            raise translated from error

    def load_metadata(self, topics: Collection[str]) -> None:
        """Load the metadata of these topics at once, so that their first messages are faster. Raises Unavailable."""
        with kafka_errors():
            producer = self._shared_producer()
            threads = [threading.Thread(target=producer.load_metadata, args=(topic,), daemon=True) for topic in topics]
            for thread in threads:
                thread.start()
            for thread in threads:
                thread.join(CONNECT_TIMEOUT)

    def producer(self, *, idempotent: bool) -> Producer:
        """Create a producer, which the caller must discard. Raises Unavailable.

        If an `idempotent` one repeats a message, that is stored once, and in order. But one failure makes it useless.
        """
        with kafka_errors():
            return bootstrap(
                Producer,
                self._servers,
                client_id=self._name,
                acks="all",
                enable_idempotence=idempotent,
                delivery_timeout_ms=int(DELIVERY_TIMEOUT * 1000),
                max_block_ms=int(CONNECT_TIMEOUT * 1000),
                max_request_size=MAX_MESSAGE_BYTES,
                batch_size=131_072,
                linger_ms=0,
                allow_auto_create_topics=False,
                **self._options,
                **_NO_METRICS,
            )

    def consumer(self, group: str | None = None, session: float = 10.0) -> Consumer:
        """Create a consumer, which the caller must close. It is not thread-safe. Raises Unavailable.

        `group` is the consumer group, which stores offsets and shares partitions. A member that is silent for `session`
        seconds loses its partitions to the others, and so does one that is stuck (see STUCK_MEMBER_TIMEOUT).
        """
        with kafka_errors():
            return bootstrap(
                Consumer,
                self._servers,
                client_id=self._name,
                group_id=group,
                enable_auto_commit=False,
                auto_offset_reset="earliest",
                session_timeout_ms=int(session * 1000),
                heartbeat_interval_ms=int(session * 1000 / 5),
                max_poll_interval_ms=int((session + STUCK_MEMBER_TIMEOUT) * 1000),
                fetch_max_wait_ms=int(1000 * (GROUP_FETCH_MAX_WAIT if group else FETCH_MAX_WAIT)),
                allow_auto_create_topics=False,
                # Notice soon if a topic is deleted and created again.
                metadata_max_age_ms=5_000,
                max_partition_fetch_bytes=2 * MAX_MESSAGE_BYTES,
                **self._options,
                **_NO_METRICS,
            )

    def ensure_topics(self, topics: Sequence[Topic]) -> None:
        """Create the missing ones of these topics, and correct the settings of the others. Raises Unavailable."""
        unchecked = [topic for topic in topics if topic.name not in self._checked_topics]
        if not unchecked:
            return
        broker = self._servers[0]
        with self.admin() as admin:
            # Kafka refuses a name that differs from an existing one only in "." and "_".
            # Such a topic gets its fallback name, which `actual_name` returns from then on.
            if any(topic.fallback_name for topic in unchecked):
                self._actual_names |= _fallback_names(unchecked, admin.list_topics())
            names = [self.actual_name(topic) for topic in unchecked]
            # Kafka checks the permission to create a topic before it checks whether the topic exists.
            descriptions = admin.describe_topics(names)
            existing = [description["name"] for description in descriptions if description["partitions"]]
            options = {name: topic.settings for name, topic in zip(names, unchecked, strict=True)}
            missing = {name: options[name] for name in names if name not in existing}
            if refusals := create_topics(admin, missing, broker):
                name, refusal = next(iter(refusals.items()))
                raise Unready(refusal.explain(name))
            _wait_until_brokers_know(admin, names, descriptions)
            if existing:
                correct_settings(admin, existing, MAX_MESSAGE_BYTES, broker)
            for topic in unchecked:
                if topic.retention_bytes and topic.name in existing:
                    add_size_limit(admin, topic.name, topic.settings["configs"], broker)
        self._checked_topics.update(topic.name for topic in unchecked)

    def uncreatable(self, topics: Sequence[Topic]) -> dict[str, Refusal]:
        """Return the missing ones of these topics that Kafka would refuse to create. Raises Unavailable."""
        options = {topic.name: topic.settings for topic in topics}
        with self.admin() as admin:
            descriptions = admin.describe_topics(list(options))
            existing = {description["name"] for description in descriptions if description["partitions"]}
            missing = {name: wanted for name, wanted in options.items() if name not in existing}
            return create_topics(admin, missing, self._servers[0], validate_only=True)

    def mark_unchecked(self, topic: Topic) -> None:
        """Let the next `ensure_topics` check this topic again, because it may have been deleted."""
        self._checked_topics.discard(topic.name)

    def actual_name(self, topic: Topic) -> str:
        """Return the topic's name in this cluster, after `ensure_topics`."""
        return self._actual_names.get(topic.name, topic.name)

    def partitions(self, topic: Topic) -> list[TopicPartition]:
        """Return the topic's partitions as the broker reports them. Call `ensure_topics` first.

        A topic that was created by hand may have another number than dts asks for. Raises Unavailable.
        """
        name = self.actual_name(topic)
        with self.admin() as admin:
            [description] = admin.describe_topics([name])
        count = len(description["partitions"]) or topic.partitions
        return [TopicPartition(name, number) for number in range(count)]

    def remove(self, names: Sequence[str]) -> None:
        """Delete these topics, if they exist. Raises Unavailable."""
        if names:
            with self.admin() as admin:
                admin.delete_topics(list(names), raise_errors=False)
            self._checked_topics.difference_update(
                names, [name for name, actual in self._actual_names.items() if actual in names]
            )

    def topics(self) -> list[str]:
        """Return the names of all topics. Raises Unavailable."""
        with self.admin() as admin:
            return sorted(admin.list_topics())

    def replaceable_topics(self) -> list[str]:
        """Return the names of the topics that our user may delete and create again. Raises Unavailable."""
        with self.admin() as admin:
            return sorted(topic["name"] for topic in admin.describe_topics() if is_replaceable(topic))

    @contextmanager
    def admin(self) -> Iterator[KafkaAdminClient]:
        """Yield the admin client, to one caller at a time. Raises Unavailable."""
        with self._admin_lock, kafka_errors():
            if self._admin is None:
                self._admin = bootstrap(Admin, self._servers, client_id=self._name, **self._options)
            try:
                yield self._admin
            except Exception:
                # Its connection may be broken.
                self._admin.close()
                self._admin = None
                raise

    def close(self) -> None:
        """Close all connections. Messages without a confirmation are discarded."""
        with self._lock:
            if self._producer:
                self._producer.discard()
                self._producer = None
        with self._admin_lock:
            if self._admin:
                self._admin.close()
                self._admin = None

    def _discard_producer(self, producer: Producer) -> None:
        """Drop the producer: after it gave up a batch, it would wait for that sequence number for ever.

        Its remaining messages are discarded, and their senders get an error at once.
        """
        with self._lock:
            # A topic may be gone.
            self._checked_topics.clear()
            if self._producer is producer:
                self._producer = None
                producer.discard()

    def _shared_producer(self) -> Producer:
        """Return the producer that all threads share, and create it if there is none."""
        with self._lock:
            if self._producer is None:
                self._producer = self.producer(idempotent=True)
            return self._producer


def _wait_until_brokers_know(
    admin: KafkaAdminClient, names: Sequence[str], descriptions: Sequence[Mapping[str, Any]]
) -> None:
    """Wait until all brokers know these topics. A client that asks earlier would cache that they don't exist."""
    # A wait for an offline partition would hold back all other partitions and topics.
    offline = {topic["name"] for topic in descriptions for part in topic["partitions"] if part["leader_id"] < 0}
    admin.wait_for_topics(set(names) - offline, timeout_ms=int(REQUEST_TIMEOUT * 1000))


def _fallback_names(topics: Sequence[Topic], existing: Collection[str]) -> dict[str, str]:
    """Return the topics that need another name because of existing ones. Existing topics keep their name."""
    similar_names: dict[str, set[str]] = {}
    for name in existing:
        similar_names.setdefault(name.replace(".", "_"), set()).add(name)
    renamed = {}
    for topic in topics:
        others = similar_names.setdefault(topic.name.replace(".", "_"), set())
        if topic.fallback_name and (topic.fallback_name in existing or others - {topic.name}):
            renamed[topic.name] = topic.fallback_name
        else:
            others.add(topic.name)
    return renamed


def end_offsets(consumer: Consumer, partitions: Collection[TopicPartition]) -> Mapping[TopicPartition, int]:
    """Return the offset after the last message of each partition. Raises Unavailable."""
    with kafka_errors():
        offsets: Mapping[TopicPartition, int] = consumer.end_offsets(
            list(partitions), timeout_ms=int(REQUEST_TIMEOUT * 1000)
        )
        return offsets

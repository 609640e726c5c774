"""KafkaOutbox: sends control messages without waiting for Kafka, and finds the agents it can't reach."""

import logging
import threading
from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from dataclasses import dataclass

from kafka.errors import KafkaError
from kafka.future import Future

from common.clock import Clock
from common.domain.errors import BadMessage, Unavailable, Unready
from common.domain.messages import Cancel, ControlMessage
from common.process.service import Service
from common.queues.kafka.client.connections import KafkaConnections, Topic
from common.queues.kafka.client.errors import translate_error
from common.queues.kafka.client.internals import Producer

log = logging.getLogger("dts.outbox")

UNREACHABLE_AFTER = 3.0
"""An agent is unreachable while a message for it has had no confirmation for so many seconds."""
RECONNECT_INTERVAL = 10.0
"""Seconds between two new producers while an agent is unreachable. Its topic may be gone, or the brokers have moved."""
CHECK_INTERVAL = 0.5
"""Seconds between two checks of the confirmations."""
METADATA_CHECK_INTERVAL = 0.02
"""The same while a message waits for the metadata of its topic."""


@dataclass(slots=True)
class _Message:
    order: ControlMessage
    published_at: float
    confirmation: Future | None = None
    """None until the producer has the message."""

    @property
    def is_confirmed(self) -> bool:
        return self.confirmation is not None and bool(self.confirmation.succeeded())


class KafkaOutbox(Service):
    """Keeps each message until Kafka confirms it. Thread-safe, and only `step` blocks.

    Duplicates do no harm. So the producer need not be idempotent, and one partition's failure affects no other.
    """

    name = "outbox"

    def __init__(
        self,
        connections: KafkaConnections,
        topic: Callable[[str], Topic],
        headers: Callable[[ControlMessage], list[tuple[str, bytes]]],
        clock: Clock,
    ) -> None:
        self._connections = connections
        self._topic_of = topic
        self._headers_of = headers
        self._clock = clock
        self.wakeup: threading.Event = threading.Event()
        self._lock = threading.RLock()
        self._producer: Producer | None = None
        self._reconnect_at = 0.0
        self._topic_names: dict[str, str] = {}
        """The topic of each agent; '' until it is known to exist."""
        self._messages: dict[bytes, _Message] = {}
        """The unconfirmed messages by their bodies, so that a message which the scans repeat is kept only once."""
        self._last_error = ""

    def publish(self, orders: Sequence[ControlMessage]) -> None:
        """Begin to send these control messages."""
        parts = {part.encode().encode(): part for order in orders for part in order.parts()}
        with self._lock:
            for body, order in parts.items():
                if body in self._messages and not self._messages[body].is_confirmed:
                    continue
                message = _Message(order, self._clock.monotonic())
                self._messages[body] = message
                self._topic_names.setdefault(order.agent, "")
                self._send(body, message)
                if message.confirmation is None:
                    self.wakeup.set()

    def warm(self, agents: Sequence[str]) -> None:
        """Begin to look up the topics of these agents."""
        with self._lock:
            for agent in agents:
                self._topic_names.setdefault(agent, "")
        self.wakeup.set()

    def unreachable(self) -> set[str]:
        """Return the agents whose messages Kafka does not confirm."""
        cutoff = self._clock.monotonic() - UNREACHABLE_AFTER
        with self._lock:
            messages = self._messages.values()
            return {
                message.order.agent
                for message in messages
                if message.published_at < cutoff and not message.is_confirmed
            }

    def probe(self) -> None:
        """Send all agents a message that they ignore, so that `unreachable` also finds those without tasks."""
        with self._lock:
            self.publish([Cancel(agent, boot="") for agent in self._topic_names])

    def retain(self, live: Collection[str]) -> None:
        """Forget all other agents. One that is stopping still gets its messages, unless it is unreachable."""
        with self._lock:
            sending = {message.order.agent for message in self._messages.values()} - self.unreachable()
            kept = sending.union(live)
            self._topic_names = {agent: name for agent, name in self._topic_names.items() if agent in kept}
            self._messages = {body: message for body, message in self._messages.items() if message.order.agent in kept}

    def step(self) -> float:
        """Send the unconfirmed messages again, after connecting and creating topics if necessary.

        Raises Unavailable while an agent is unreachable, so that the outage is logged and reported.
        """
        # First, because the rest may block or fail.
        self._retry_unconfirmed()
        self._connect()
        self._ensure_topics()
        has_unsent = self._retry_unconfirmed()
        unreachable = self.unreachable()
        if unreachable:
            cause = self._last_error or "Kafka did not confirm"
            raise Unavailable(f"{len(unreachable)} agent(s) get no tasks, such as {min(unreachable)}: {cause}")
        self._last_error = ""
        return METADATA_CHECK_INTERVAL if has_unsent else CHECK_INTERVAL

    def close(self) -> None:
        """Drop all messages, because the next leader's scans repeat them. A later term may use the outbox again."""
        with self._lock:
            self._replace_producer(None)
            self._messages.clear()
            self._topic_names.clear()

    def _send(self, body: bytes, message: _Message) -> None:
        """Pass the message to the producer, unless that would block because the topic is not known yet."""
        message.confirmation = None
        name = self._topic_names[message.order.agent]
        if self._producer and name and self._producer.has_metadata(name):
            # The next step tries again.
            with suppress(KafkaError):
                message.confirmation = self._producer.send(name, body, None, self._headers_of(message.order))

    def _retry_unconfirmed(self) -> bool:
        """Drop the confirmed messages, and send the failed and unsent ones. Returns whether any are still unsent."""
        with self._lock:
            for body, message in list(self._messages.items()):
                if message.is_confirmed:
                    del self._messages[body]
                elif message.confirmation is None:
                    self._send(body, message)
                elif message.confirmation.failed():
                    self._handle_failure(body, message, message.confirmation.exception)
            return any(message.confirmation is None for message in self._messages.values())

    def _handle_failure(self, body: bytes, message: _Message, failure: KafkaError) -> None:
        """Drop a message that Kafka refuses as invalid. After any other failure, send it again."""
        error = translate_error(failure)
        if isinstance(error, BadMessage):
            log.warning("dropped a message for %s: %s", message.order.agent, error)
            del self._messages[body]
        else:
            self._last_error = str(error)
            self._send(body, message)

    def _connect(self) -> None:
        """Create the first producer, or begin again with a new one if agents are unreachable."""
        unreachable = self.unreachable()
        must_reconnect = unreachable and self._clock.monotonic() >= self._reconnect_at
        if not self._topic_names or (self._producer and not must_reconnect):
            return
        producer = self._connections.producer(idempotent=False)
        self._reconnect_at = self._clock.monotonic() + RECONNECT_INTERVAL
        with self._lock:
            self._replace_producer(producer)
            for agent in unreachable & self._topic_names.keys():
                self._connections.mark_unchecked(self._topic_of(agent))
                self._topic_names[agent] = ""
            # Asking for metadata begins to load it.
            for name in filter(None, self._topic_names.values()):
                producer.has_metadata(name)

    def _replace_producer(self, producer: Producer | None) -> None:
        if self._producer:
            self._producer.discard()
        self._producer = producer
        for message in self._messages.values():
            if not message.is_confirmed:
                message.confirmation = None

    def _ensure_topics(self) -> None:
        """Create the missing topics of agents, and begin to load their metadata."""
        with self._lock:
            topics = {agent: self._topic_of(agent) for agent, name in self._topic_names.items() if not name}
        # One request for all is faster. If Kafka refuses it, the loop finds out for which agent.
        with suppress(Unready):
            self._connections.ensure_topics(list(topics.values()))
        for agent, topic in topics.items():
            try:
                self._connections.ensure_topics([topic])
            except Unready as error:
                self._last_error = str(error)
                continue
            with self._lock:
                self._topic_names[agent] = self._connections.actual_name(topic)
                if self._producer:
                    self._producer.has_metadata(self._topic_names[agent])

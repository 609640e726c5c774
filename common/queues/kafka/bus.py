"""The bus on Kafka: an inbox topic for each agent, and one topic each for reports, output and heartbeats (F-BUS-01)."""

import re
import threading
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any
from zlib import crc32

from common.clock import Clock
from common.contracts import ControlMessageSender, HeartbeatSubscription, Queue, QueueStats, QueueSubscription
from common.domain.errors import BadMessage
from common.domain.messages import (
    MARKER,
    SCHEMA,
    ControlMessage,
    Heartbeat,
    LogUpdate,
    StatusUpdate,
    decode_control_message,
    join_heartbeat,
)
from common.queues.kafka.client.connections import KafkaConnections, Topic
from common.queues.kafka.client.errors import raise_group_error
from common.queues.kafka.dead_letters import DeadLetterReader
from common.queues.kafka.outbox import KafkaOutbox
from common.queues.kafka.queue import DEAD_LETTER_SUFFIX, Codec, Headers, KafkaQueue, dead_letter_topic
from common.queues.kafka.replicas import Replicas, read_replicas
from common.queues.kafka.traffic import traffic

DISPATCH_TOPIC = "task-dispatch-topic"
STATUS_TOPIC = "task-status-update-topic"
LOG_TOPIC = "task-log-topic"
HEARTBEAT_TOPIC = "agent-heartbeat-topic"
MANAGER_GROUP = "task-manager"
"""The consumer group of the task-managers, which share the agents' reports."""
PARTITIONS = 4
"""The number of partitions, and so of task-managers that can share the work. Each agent's reports stay in order."""
MAX_PARTITION_BYTES = 2**30
"""The size limit for each partition of the two topics that carry output."""
HOUR = 3600.0
DAY = 86_400.0
MAX_HEARTBEATS_PER_POLL = 2000


class KafkaBus:
    """The Bus on a Kafka cluster. `namespace` is a prefix of all topics. `session_timeout` is in seconds."""

    def __init__(self, connections: KafkaConnections, namespace: str, session_timeout: float) -> None:
        self._connections = connections
        self._session_timeout = session_timeout
        self._queues_to_close: list[KafkaQueue[Any]] = []
        self._prefix = _topic_prefix(namespace)
        self._status_topic = status_topic(namespace)
        self._log_topic = Topic(f"{self._prefix}{LOG_TOPIC}", PARTITIONS, DAY, retention_bytes=MAX_PARTITION_BYTES)
        self._heartbeat_topic = Topic(f"{self._prefix}{HEARTBEAT_TOPIC}", partitions=1, retention=HOUR)
        self.logs_group = f"{self._prefix}{MANAGER_GROUP}-logs"
        self._dead_letters = DeadLetterReader(connections, bodies=False)
        self._dead_letter_lock = threading.Lock()
        self._counted_topics: list[str] | None = None

    def orders(self) -> ControlMessageSender:
        """Return a sender of control messages to agents."""
        return KafkaControlSender(self._connections, self._inbox_topic)

    def outbox(self, clock: Clock) -> KafkaOutbox:
        """Like `orders`, for a sender that must not wait. The caller runs it as a service."""
        return KafkaOutbox(
            self._connections, self._inbox_topic, lambda order: headers_of(order.agent, order.tasks), clock
        )

    def inbox(self, agent: str) -> QueueSubscription[ControlMessage]:
        """Return the agent's queue of control messages."""
        codec = Codec(ControlMessage.encode, decode_control_message)
        return self._close_later(KafkaQueue(self._connections, self._inbox_topic(agent), group="", codec=codec))

    def status(self, manager: str = "") -> Queue[StatusUpdate]:
        """Return the queue of status updates, which the task-managers share."""
        codec = Codec(StatusUpdate.encode, StatusUpdate.decode, _status_partition_key, _status_headers)
        return self._create_group_queue(self._status_topic, codec, MANAGER_GROUP)

    def logs(self, manager: str = "") -> Queue[LogUpdate]:
        """Return the queue of task output, which the task-managers share."""
        codec = Codec(LogUpdate.encode, LogUpdate.decode, _log_partition_key, _log_headers)
        # A separate group, because each new member causes a rebalance of the whole group.
        return self._create_group_queue(self._log_topic, codec, f"{MANAGER_GROUP}-logs")

    def beat(self, beat: Heartbeat) -> None:
        """Publish a heartbeat, in several messages if it is large."""
        self._connections.ensure_topics([self._heartbeat_topic])
        key = beat.agent.encode()
        headers = headers_of(beat.agent, attempts=())
        self._connections.send([(self._heartbeat_topic.name, key, part.encode(), headers) for part in beat.split()])

    def beats(self) -> HeartbeatSubscription:
        """Return a reader of all agents' heartbeats."""
        codec = Codec(_encode_heartbeat, _decode_heartbeat)
        queue = KafkaQueue(self._connections, self._heartbeat_topic, group="", codec=codec)
        return KafkaHeartbeats(self._close_later(queue))

    def destinations(self) -> Sequence[str]:
        """Return the agents that have an inbox topic.

        The leader uses this list to delete the topics of agents that are gone. So it has only the topics that dts is
        permitted to delete and create again.
        """
        prefix = f"{self._prefix}{DISPATCH_TOPIC}."
        return [
            agent_of(name.removeprefix(prefix))
            for name in self._connections.replaceable_topics()
            if name.startswith(prefix) and not name.endswith(DEAD_LETTER_SUFFIX)
        ]

    def forget(self, agents: Sequence[str]) -> None:
        """Delete the inbox topics of these agents."""
        existing = set(self._connections.topics())
        inboxes = [self._inbox_topic(agent) for agent in agents]
        self._connections.remove(
            [topic.fallback_name if topic.fallback_name in existing else topic.name for topic in inboxes]
        )

    def traffic(self, *, agents: Iterable[str] | None = None) -> Sequence[QueueStats]:
        """Return how many messages were sent to each topic, and how many wait in it.

        With `agents`, it asks only for the shared topics, those of these agents, and those that it has found before.
        The first call still fetches all topics, to find the dead letters of agents that are forgotten.
        """
        among = None
        if agents is not None and self._counted_topics is not None:
            among = sorted({*self._counted_topics, *self._topic_names(agents)})
        topics = [f"{self._prefix}{name}" for name in (DISPATCH_TOPIC, STATUS_TOPIC, LOG_TOPIC, HEARTBEAT_TOPIC)]
        group = f"{self._prefix}{MANAGER_GROUP}"
        group_by_topic = {self._status_topic.name: group, self._log_topic.name: self.logs_group}
        counts = traffic(self._connections, topics, group_by_topic, among=among)
        self._counted_topics = [topic.name for topic in counts]
        with self._dead_letter_lock:
            # Kafka also counts the dead letters that were dropped or replayed.
            dead_letter_counts = self._dead_letters.unsettled(
                [topic.name for topic in counts if topic.name.endswith(DEAD_LETTER_SUFFIX) and topic.waiting]
            )
        return [replace(topic, waiting=dead_letter_counts.get(topic.name, topic.waiting)) for topic in counts]

    def managers(self) -> list[str]:
        """Return the ids of the task-managers that read these topics. Raises Unavailable."""
        # The other group may also have the programs of learners.
        with self._connections.admin() as admin:
            group = admin.describe_groups([self.logs_group])[self.logs_group]
            raise_group_error(group["error"])
        return [member["client_id"] for member in group["members"]]

    def needed_topics(self) -> list[Topic]:
        """Return the topics that all agents share, and all those for dead letters. Raises Unavailable."""
        prefix = f"{self._prefix}{DISPATCH_TOPIC}."
        inboxes = [
            name
            for name in self._connections.topics()
            if name.startswith(prefix) and not name.endswith(DEAD_LETTER_SUFFIX)
        ]
        dead = map(dead_letter_topic, [self._status_topic.name, self._log_topic.name, *inboxes])
        return [self._status_topic, self._log_topic, self._heartbeat_topic, *dead]

    def replicas(self, agents: Sequence[str] = ()) -> Replicas:
        """Return the verdict on Kafka. Raises Unavailable if no broker answers.

        It reads only the shared topics and those of these agents, because other programs may have thousands.
        Use new connections, because old ones don't know the brokers that have started since.
        """
        reports = self._status_topic.name
        with self._connections.admin() as admin:
            replicas = read_replicas(admin, self._topic_names(agents), reports)
        refusal = self._connections.uncreatable([self._status_topic]).get(reports)
        return replace(replicas, refusal=refusal.explain(reports)) if refusal else replicas

    def close(self) -> None:
        with self._dead_letter_lock:
            self._dead_letters.close()
        for queue in self._queues_to_close:
            queue.close()
        self._connections.close()

    def _topic_names(self, agents: Iterable[str]) -> list[str]:
        """Return each name that the shared topics, the inboxes of these agents and their dead letters can have."""
        topics = [self._status_topic, self._log_topic, self._heartbeat_topic, *map(self._inbox_topic, agents)]
        names = [name for topic in topics for name in (topic.name, topic.fallback_name) if name]
        return names + [f"{name}{DEAD_LETTER_SUFFIX}" for name in names]

    def _inbox_topic(self, agent: str) -> Topic:
        # The store has the tasks themselves, so a message is only a hint, and useless after an hour.
        return inbox_topic(f"{self._prefix}{DISPATCH_TOPIC}.", agent, retention=HOUR)

    def _create_group_queue[T](self, topic: Topic, codec: Codec[T], group: str) -> Queue[T]:
        """Return a queue whose readers share the topic's partitions as one consumer group."""
        queue = KafkaQueue(
            self._connections,
            topic,
            f"{self._prefix}{group}",
            codec,
            shared=True,
            session_timeout=self._session_timeout,
        )
        return self._close_later(queue)

    def _close_later[T](self, queue: KafkaQueue[T]) -> KafkaQueue[T]:
        """Return the queue, and close it when the bus is closed."""
        self._queues_to_close.append(queue)
        return queue


class KafkaControlSender:
    """Sends control messages to the agents' topics, all at once."""

    def __init__(self, connections: KafkaConnections, topic: Callable[[str], Topic]) -> None:
        self._connections = connections
        self._topic_of = topic

    def publish(self, orders: Sequence[ControlMessage]) -> None:
        """Send each control message to its agent's topic, in several parts if it is large."""
        # Agents create their topic before they register. A deleted topic is created again for the agent's next boot.
        self._connections.ensure_topics([self._topic_of(order.agent) for order in orders])
        records = []
        for order in orders:
            for part in order.parts():
                topic_name = self._connections.actual_name(self._topic_of(part.agent))
                body = part.encode().encode()
                records.append((topic_name, None, body, headers_of(part.agent, part.tasks)))
        self._connections.send(records)

    def warm(self, agents: Sequence[str]) -> None:
        """Create these agents' topics and load their metadata, so that the first messages are sent faster."""
        self._connections.ensure_topics([self._topic_of(agent) for agent in agents])
        self._connections.load_metadata([self._connections.actual_name(self._topic_of(agent)) for agent in agents])


class KafkaHeartbeats:
    """Keeps the newest heartbeat of each agent. Its age counts from its arrival."""

    def __init__(self, queue: QueueSubscription[Heartbeat | None]) -> None:
        self._queue = queue
        self._latest: dict[str, tuple[Heartbeat, float]] = {}
        self._parts: dict[str, list[Heartbeat]] = {}
        """The parts of each agent's newest heartbeat, if it was sent in several messages."""

    def look(self, timeout: float) -> Mapping[str, tuple[Heartbeat, float]]:
        """Poll for heartbeats. Returns each agent's newest one, and its age in seconds."""
        for message in self._queue.take(MAX_HEARTBEATS_PER_POLL, timeout):
            beat = self._reassemble(message.body) if message.body else None
            if beat:
                self._latest[beat.agent] = (beat, time.monotonic())
        now = time.monotonic()
        return {agent: (beat, now - received_at) for agent, (beat, received_at) in self._latest.items()}

    def _reassemble(self, beat: Heartbeat) -> Heartbeat | None:
        """Add a part of a heartbeat. Returns the whole heartbeat, or None while parts are missing."""
        if beat.parts == 1:
            return beat
        received_parts = self._parts.get(beat.agent, [])
        heartbeat_id = (beat.boot, beat.number, beat.parts)
        same_heartbeat = [part for part in received_parts if (part.boot, part.number, part.parts) == heartbeat_id]
        self._parts[beat.agent] = [*same_heartbeat, beat]
        return join_heartbeat(self._parts[beat.agent])

    def close(self) -> None:
        self._queue.close()


def dead_letter_topics(namespace: str | None) -> re.Pattern[str]:
    """Return the pattern for names of dead-letter topics in this namespace, or in all if it is None."""
    prefix = ".*" if namespace is None else re.escape(_topic_prefix(namespace))
    return re.compile(
        rf"{prefix}(?:{STATUS_TOPIC}|{LOG_TOPIC}|{HEARTBEAT_TOPIC}|{DISPATCH_TOPIC}\..+){re.escape(DEAD_LETTER_SUFFIX)}"
    )


def inbox_topic(prefix: str, agent: str, retention: float) -> Topic:
    """Return an agent's topic: `prefix`, its id and, if another topic has a similar name, a checksum."""
    plain_name = f"{prefix}{agent}"
    name_with_checksum = f"{prefix}{agent}-{_checksum(agent)}"
    if agent.endswith((DEAD_LETTER_SUFFIX, DEAD_LETTER_SUFFIX.replace(".", "_"))):
        # This name would be the dead-letter topic of another agent.
        return Topic(name_with_checksum, partitions=1, retention=retention)
    # Kafka refuses a topic whose name differs from that of another only in '.' and '_'.
    may_collide = "." in agent or "_" in agent
    fallback_name = name_with_checksum if may_collide else ""
    return Topic(plain_name, partitions=1, retention=retention, fallback_name=fallback_name)


def agent_of(name: str) -> str:
    """Return the agent's id from the name of its topic without the prefix, which may end with a checksum."""
    agent, _, checksum = name.rpartition("-")
    return agent if agent and checksum == _checksum(agent) else name


def _checksum(agent: str) -> str:
    return f"{crc32(agent.encode()):08x}"


def status_topic(namespace: str) -> Topic:
    """Return the topic for agents' reports."""
    return Topic(f"{_topic_prefix(namespace)}{STATUS_TOPIC}", PARTITIONS, 7 * DAY, retention_bytes=MAX_PARTITION_BYTES)


def _topic_prefix(namespace: str) -> str:
    return re.sub(r"[^A-Za-z0-9._-]", "_", namespace)


def headers_of(agent: str, attempts: Sequence[tuple[str, int]]) -> Headers:
    """Return headers that describe a message: its agent and its task, or the number of tasks."""
    headers = [("schema", str(SCHEMA).encode()), ("agent", agent.encode())]
    if len(attempts) == 1:
        task_id, attempt = attempts[0]
        return [*headers, ("taskId", task_id.encode()), ("attempt", str(attempt).encode())]
    return [*headers, ("tasks", str(len(attempts)).encode())]


def _status_partition_key(update: StatusUpdate) -> str:
    """Return the agent's id. Removing the prefix puts the leader's markers in the same partition as its updates."""
    return update.agent.removeprefix(MARKER)


def _status_headers(update: StatusUpdate) -> Headers:
    attempts = [(report.task.task_id, report.task.attempt) for report in update.updates]
    return headers_of(update.agent, attempts)


def _log_partition_key(update: LogUpdate) -> str:
    return update.chunk.task.agent


def _log_headers(update: LogUpdate) -> Headers:
    task = update.chunk.task
    return headers_of(task.agent, [(task.task_id, task.attempt)])


def _encode_heartbeat(beat: Heartbeat | None) -> bytes:
    return beat.encode() if beat else b""


def _decode_heartbeat(raw: bytes) -> Heartbeat | None:
    """Decode a heartbeat. An invalid one is ignored instead of kept as a dead letter, because the next comes soon."""
    try:
        return Heartbeat.decode(raw)
    except BadMessage:
        return None

"""The bus on Kafka: a topic for each agent's orders, and one each for reports, output and heartbeats (F-BUS-01)."""

import re
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any, TypeVar
from zlib import crc32

from common.clock import Clock
from common.contracts import Beats, Inlet, Orders, Queue, Traffic
from common.domain.errors import BadMessage
from common.domain.messages import (
    MARKER,
    SCHEMA,
    Heartbeat,
    LogUpdate,
    Order,
    StatusUpdate,
    decode_order,
    join_heartbeat,
)
from common.messaging.kafka.dead_letters import DeadLetterReader
from common.messaging.kafka.outbox import KafkaOutbox
from common.messaging.kafka.queue import DEAD_LETTER_SUFFIX, Codec, Headers, KafkaQueue, dead_letter_topic
from common.messaging.kafka.replicas import Replicas, read_replicas
from common.messaging.kafka.traffic import traffic
from common.transports.kafka.client import KafkaConnections, Topic
from common.transports.kafka.errors import raise_group_error

T = TypeVar("T")

DISPATCH_TOPIC, STATUS_TOPIC, LOG_TOPIC, HEARTBEAT_TOPIC = (
    *("task-dispatch-topic", "task-status-update-topic", "task-log-topic"),
    "agent-heartbeat-topic",
)
MANAGER_GROUP = "task-manager"
"""The consumer group of the task-managers, which share the agents' reports."""
PARTITIONS = 4
"""The number of partitions, and so of task-managers that can share the work. Each agent's reports stay in order."""
MAX_PARTITION_BYTES = 2**30
"""The size limit for each partition of the two topics that carry output."""
HOUR, DAY = 3600.0, 86_400.0
MAX_HEARTBEATS_PER_POLL = 2000


class KafkaBus:
    """The bus on a Kafka cluster. `namespace` is a prefix of all topics. `session_timeout` is the group's session timeout."""

    def __init__(self, connections: KafkaConnections, namespace: str, session_timeout: float) -> None:
        self._connections, self._session = connections, session_timeout
        self._given: list[KafkaQueue[Any]] = []
        self._prefix = _prefix(namespace)
        self._status = status_topic(namespace)
        self._logs = Topic(f"{self._prefix}{LOG_TOPIC}", PARTITIONS, DAY, retention_bytes=MAX_PARTITION_BYTES)
        self._beats = Topic(f"{self._prefix}{HEARTBEAT_TOPIC}", 1, HOUR)
        self.logs_group = f"{self._prefix}{MANAGER_GROUP}-logs"
        self._letters, self._dead_letter_lock = DeadLetterReader(connections, bodies=False), threading.Lock()

    def orders(self) -> Orders:
        return KafkaControlSender(self._connections, self._inbox)

    def outbox(self, clock: Clock) -> KafkaOutbox:
        """Like `orders`, for a sender that must not wait. The caller runs it as a service. Internal."""
        return KafkaOutbox(self._connections, self._inbox, lambda order: headers_of(order.agent, order.tasks), clock)

    def inbox(self, agent: str) -> Inlet[Order]:
        return self._kept(KafkaQueue(self._connections, self._inbox(agent), "", Codec(Order.encode, decode_order)))

    def status(self, manager: str = "") -> Queue[StatusUpdate]:
        def headers(update: StatusUpdate) -> Headers:
            return headers_of(update.agent, [(report.task.task_id, report.task.attempt) for report in update.updates])

        def key(update: StatusUpdate) -> str:
            return update.agent.removeprefix(MARKER)

        return self._shared(self._status, Codec(StatusUpdate.encode, StatusUpdate.decode, key, headers), MANAGER_GROUP)

    def logs(self, manager: str = "") -> Queue[LogUpdate]:
        def headers(update: LogUpdate) -> Headers:
            task = update.chunk.task
            return headers_of(task.agent, [(task.task_id, task.attempt)])

        # A separate group, because each new member causes a rebalance of the whole group.
        codec = Codec(LogUpdate.encode, LogUpdate.decode, lambda one: one.chunk.task.agent, headers)
        return self._shared(self._logs, codec, f"{MANAGER_GROUP}-logs")

    def beat(self, beat: Heartbeat) -> None:
        self._connections.ensure_topics([self._beats])
        own, headers = beat.agent.encode(), headers_of(beat.agent, ())
        self._connections.send([(self._beats.name, own, part.encode(), headers) for part in beat.split()])

    def beats(self) -> Beats:
        return KafkaHeartbeats(self._kept(KafkaQueue(self._connections, self._beats, "", Codec(_beat, _beat_or_none))))

    def destinations(self) -> Sequence[str]:
        """Leaves out the topics that Kafka's operator manages, so that the leader does not delete them."""
        prefix = f"{self._prefix}{DISPATCH_TOPIC}."
        return [
            agent_of(name.removeprefix(prefix))
            for name in self._connections.replaceable_topics()
            if name.startswith(prefix) and not name.endswith(DEAD_LETTER_SUFFIX)
        ]

    def forget(self, agents: Sequence[str]) -> None:
        there = set(self._connections.topics())
        inboxes = [self._inbox(agent) for agent in agents]
        self._connections.remove(
            [topic.fallback_name if topic.fallback_name in there else topic.name for topic in inboxes]
        )

    def traffic(self) -> Sequence[Traffic]:
        topics = [f"{self._prefix}{name}" for name in (DISPATCH_TOPIC, STATUS_TOPIC, LOG_TOPIC, HEARTBEAT_TOPIC)]
        group = f"{self._prefix}{MANAGER_GROUP}"
        seen = traffic(self._connections, topics, {self._status.name: group, self._logs.name: self.logs_group})
        with self._dead_letter_lock:
            left = self._letters.unsettled(
                [topic.name for topic in seen if topic.name.endswith(DEAD_LETTER_SUFFIX) and topic.waiting]
            )
        return [replace(topic, waiting=left.get(topic.name, topic.waiting)) for topic in seen]

    def managers(self) -> list[str]:
        """Return the ids of the task-managers that read these topics. Raises Unavailable. Internal."""
        # The other group may also have the programs of learners.
        with self._connections.admin() as admin:
            group = admin.describe_groups([self.logs_group])[self.logs_group]
            raise_group_error(group["error"])
        return [member["client_id"] for member in group["members"]]

    def needed_topics(self) -> list[Topic]:
        """Return the topics that all agents share, and all those for dead letters. Raises Unavailable. Internal."""
        prefix = f"{self._prefix}{DISPATCH_TOPIC}."
        inboxes = [
            name
            for name in self._connections.topics()
            if name.startswith(prefix) and not name.endswith(DEAD_LETTER_SUFFIX)
        ]
        dead = map(dead_letter_topic, [self._status.name, self._logs.name, *inboxes])
        return [self._status, self._logs, self._beats, *dead]

    def replicas(self) -> Replicas:
        """Return the state of the brokers that store the topics of this bus. Raises Unavailable. Internal."""
        ours = tuple(f"{self._prefix}{name}" for name in (DISPATCH_TOPIC, STATUS_TOPIC, LOG_TOPIC, HEARTBEAT_TOPIC))
        with self._connections.admin() as admin:
            return read_replicas(admin, ours, self._status.name)

    def close(self) -> None:
        with self._dead_letter_lock:
            self._letters.close()
        for queue in self._given:
            queue.close()
        self._connections.close()

    def _inbox(self, agent: str) -> Topic:
        # Messages are only hints, and useless after an hour.
        return inbox_topic(f"{self._prefix}{DISPATCH_TOPIC}.", agent, HOUR)

    def _shared(self, topic: Topic, codec: Codec[T], group: str) -> Queue[T]:
        queue = KafkaQueue(
            self._connections, topic, f"{self._prefix}{group}", codec, shared=True, session_timeout=self._session
        )
        return self._kept(queue)

    def _kept(self, queue: KafkaQueue[T]) -> KafkaQueue[T]:
        self._given.append(queue)
        return queue


class KafkaControlSender:
    """Sends orders to the agents' topics, all at once."""

    def __init__(self, connections: KafkaConnections, topic: Callable[[str], Topic]) -> None:
        self._connections, self._topic = connections, topic

    def publish(self, orders: Sequence[Order]) -> None:
        # Agents create their topic before they register. A deleted topic is created again for the agent's next boot.
        self._connections.ensure_topics([self._topic(order.agent) for order in orders])
        self._connections.send(
            [
                (
                    self._connections.actual_name(self._topic(part.agent)),
                    None,
                    part.encode().encode(),
                    headers_of(part.agent, part.tasks),
                )
                for order in orders
                for part in order.parts()
            ]
        )

    def warm(self, agents: Sequence[str]) -> None:
        self._connections.ensure_topics([self._topic(agent) for agent in agents])
        self._connections.load_metadata([self._connections.actual_name(self._topic(agent)) for agent in agents])


class KafkaHeartbeats:
    """Keeps the newest heartbeat of each agent. Its age counts from its arrival."""

    def __init__(self, queue: Inlet[Heartbeat | None]) -> None:
        self._queue = queue
        self._seen: dict[str, tuple[Heartbeat, float]] = {}
        self._parts: dict[str, list[Heartbeat]] = {}
        """The parts of each agent's newest heartbeat, if it was sent in several messages."""

    def look(self, timeout: float) -> Mapping[str, tuple[Heartbeat, float]]:
        for message in self._queue.take(MAX_HEARTBEATS_PER_POLL, timeout):
            if message.body and (beat := self._whole(message.body)):
                self._seen[beat.agent] = (beat, time.monotonic())
        now = time.monotonic()
        return {agent: (beat, now - at) for agent, (beat, at) in self._seen.items()}

    def _whole(self, beat: Heartbeat) -> Heartbeat | None:
        if beat.parts == 1:
            return beat
        before = self._parts.get(beat.agent, [])
        same = [part for part in before if (part.boot, part.number, part.parts) == (beat.boot, beat.number, beat.parts)]
        self._parts[beat.agent] = [*same, beat]
        return join_heartbeat(self._parts[beat.agent])

    def close(self) -> None:
        self._queue.close()


def dead_letter_topics(namespace: str | None) -> re.Pattern[str]:
    """Return the pattern for names of dead-letter topics in this namespace, or in all if it is None."""
    prefix = ".*" if namespace is None else re.escape(_prefix(namespace))
    return re.compile(
        rf"{prefix}(?:{STATUS_TOPIC}|{LOG_TOPIC}|{HEARTBEAT_TOPIC}|{DISPATCH_TOPIC}\..+){re.escape(DEAD_LETTER_SUFFIX)}"
    )


def inbox_topic(prefix: str, agent: str, retention: float) -> Topic:
    """Return an agent's topic: `prefix`, its id and, if another topic has a similar name, a checksum."""
    plain, marked = f"{prefix}{agent}", f"{prefix}{agent}-{_checksum(agent)}"
    if agent.endswith((DEAD_LETTER_SUFFIX, DEAD_LETTER_SUFFIX.replace(".", "_"))):
        # This name would be the dead-letter topic of another agent.
        return Topic(marked, 1, retention)
    return Topic(plain, 1, retention, marked if "." in agent or "_" in agent else "")


def agent_of(name: str) -> str:
    """Return the agent of a topic, from its name without the prefix."""
    agent, _, checksum = name.rpartition("-")
    return agent if agent and checksum == _checksum(agent) else name


def _checksum(agent: str) -> str:
    return f"{crc32(agent.encode()):08x}"


def status_topic(namespace: str) -> Topic:
    """Return the topic for agents' reports."""
    return Topic(f"{_prefix(namespace)}{STATUS_TOPIC}", PARTITIONS, 7 * DAY, retention_bytes=MAX_PARTITION_BYTES)


def _prefix(namespace: str) -> str:
    return re.sub(r"[^A-Za-z0-9._-]", "_", namespace)


def headers_of(agent: str, attempts: Sequence[tuple[str, int]]) -> Headers:
    """Return headers that describe a message: its agent and its task, or the number of tasks."""
    headers = [("schema", str(SCHEMA).encode()), ("agent", agent.encode())]
    if len(attempts) == 1:
        task_id, attempt = attempts[0]
        return [*headers, ("taskId", task_id.encode()), ("attempt", str(attempt).encode())]
    return [*headers, ("tasks", str(len(attempts)).encode())]


def _beat(beat: Heartbeat | None) -> bytes:
    return beat.encode() if beat else b""


def _beat_or_none(raw: bytes) -> Heartbeat | None:
    """Decode a heartbeat. An invalid one is ignored instead of kept as a dead letter, because the next comes soon."""
    try:
        return Heartbeat.decode(raw)
    except BadMessage:
        return None

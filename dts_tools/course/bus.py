"""CourseBus: the connection of a check to Kafka. Each check has new topics, with the names that dts uses."""

from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence, Set
from dataclasses import dataclass

from kafka import KafkaAdminClient, TopicPartition
from kafka.admin import MemberToRemove

from common.domain.attempt import FinishedAttempt
from common.domain.errors import BadMessage, Unavailable
from common.domain.messages import Dispatch, StartedAttempt, StatusUpdate, Update
from common.queues.kafka.bus import DISPATCH_TOPIC, HEARTBEAT_TOPIC, HOUR, STATUS_TOPIC, inbox_topic, status_topic
from common.queues.kafka.client.connections import KafkaConnections, Topic
from common.queues.kafka.client.internals import Consumer

AGENTS = tuple(f"agent-{number}" for number in (1, 2))
"""The agents that a check may start."""
TRIES = 5
"""How often a request is repeated if Kafka does not answer in time."""
TOPICS = (
    status_topic(""),
    Topic(HEARTBEAT_TOPIC, 1, HOUR),
    *(inbox_topic(f"{DISPATCH_TOPIC}.", agent, HOUR) for agent in AGENTS),
)


@dataclass(frozen=True, slots=True)
class ReceivedMessage:
    """A message that a program sent."""

    partition: int
    body: bytes

    @property
    def updates(self) -> Sequence[Update]:
        """Its updates, or none if it is invalid."""
        try:
            return StatusUpdate.decode(self.body).updates
        except BadMessage:
            return ()

    @property
    def mistake(self) -> str:
        """Why it is invalid, or ''."""
        try:
            StatusUpdate.decode(self.body)
        except BadMessage as error:
            return str(error)
        return ""


class CourseBus:
    """Sends messages like schedulers and agents of dts, and reads those of a student's agent. Not thread-safe."""

    def __init__(self, address: str) -> None:
        self.address = address
        self.on_message: Callable[[str, str], None] = lambda *_: None
        """Called when the check reads a report or a dispatch, with the sender's name or role, and a summary."""
        self.on_send: Callable[[str, str], None] = lambda *_: None
        """Called before the check sends a report or a dispatch, with the receiver's name or role, and a summary."""
        self.on_commit: Callable[[int], None] = lambda _: None
        """Called with the offset when `settled` first finds it committed."""
        self._committed = 0
        self._begin()

    @property
    def port(self) -> int:
        """Its port. Programs connect to it directly, because Kafka sends clients its own address."""
        return int(self.address.rpartition(":")[2])

    def order(self, agent: str, boot: str, *tasks: tuple[str, int]) -> str:
        """Send tasks, each with its attempt, to one boot of an agent. Returns the message."""
        message = Dispatch(agent, boot, tasks).encode()
        self.on_send(agent, ", ".join(f"dispatch {task_id} attempt={attempt}" for task_id, attempt in tasks))
        self._link.send([(f"{DISPATCH_TOPIC}.{agent}", None, message.encode(), [])])
        return message

    def report(self, message: bytes) -> None:
        """Send a message to the managers. Messages arrive in the order in which they are sent."""
        summary = ", ".join(map(_summary, ReceivedMessage(0, message).updates))
        self.on_send("manager", f"offset {self._sent}: {summary or message.decode(errors='backslashreplace')}")
        self._link.send([(STATUS_TOPIC, b"agent-1", message, [])])
        self._sent += 1

    def settled(self) -> bool:
        """Return whether a group has committed the offsets of all messages from `report`."""
        with self._link.admin() as admin:
            groups = [group["group_id"] for group in admin.list_groups()]
            found = admin.list_group_offsets(groups) if groups else {}
        offsets = [sum(at.offset for at in by_partition.values() if at.offset > 0) for by_partition in found.values()]
        settled = any(offset >= self._sent for offset in offsets)
        if settled and self._committed < self._sent:
            self._committed = self._sent
            self.on_commit(self._committed)
        return settled

    def reports(self) -> Sequence[ReceivedMessage]:
        """Return all messages to the managers in this check, in the order in which they were received."""
        return self._read(STATUS_TOPIC)

    def heartbeats(self) -> Sequence[ReceivedMessage]:
        """Return all heartbeats in this check."""
        return self._read(HEARTBEAT_TOPIC)

    def orders(self, agent: str) -> Sequence[ReceivedMessage]:
        """Return all messages to an agent in this check."""
        return self._read(f"{DISPATCH_TOPIC}.{agent}")

    def members(self) -> Set[str]:
        """Return the ids of the members of all groups. Raises Unavailable."""
        return {member for members in self.groups().values() for member in members}

    def groups(self) -> Mapping[str, Sequence[str]]:
        """Return the names of all groups, each with the ids of its members. Raises Unavailable."""
        with self._link.admin() as admin:
            return _groups(admin)

    def renew(self) -> None:
        """Create new topics. Delete all groups too: a killed consumer keeps its partitions until its session ends."""
        _with_retries(self._clear)
        self.close()
        self._begin()

    def _clear(self) -> None:
        with self._link.admin() as admin:
            groups = _groups(admin)
            for group, members in groups.items():
                admin.remove_group_members(group, [MemberToRemove(member_id=member) for member in members])
            if groups:
                admin.delete_groups(list(groups))
            topics = [name for name in admin.list_topics() if not name.startswith("__")]
        self._link.remove(topics)

    def close(self) -> None:
        """Close all connections."""
        if self._consumer:
            self._consumer.close(autocommit=False, timeout_ms=1000)
        self._link.close()

    def _begin(self) -> None:
        self._link = KafkaConnections(self.address, "learn")
        self._consumer: Consumer | None = None
        self._received: defaultdict[str, list[ReceivedMessage]] = defaultdict(list)
        self._sent = 0
        self._committed = 0
        _with_retries(lambda: self._link.ensure_topics(TOPICS))
        # Some checks depend on short delays, so the first message must not take longer than the others.
        self._link.load_metadata([topic.name for topic in TOPICS])

    def _read(self, topic: str) -> Sequence[ReceivedMessage]:
        for records in self._reader().poll(50).values():
            for record in records:
                message = ReceivedMessage(record.partition, record.value or b"")
                self._received[record.topic].append(message)
                self._summarize(record.topic, message)
        return self._received[topic]

    def _summarize(self, topic: str, message: ReceivedMessage) -> None:
        if topic.startswith(DISPATCH_TOPIC):
            self.on_message("scheduler", f"{topic} {message.body.decode(errors='replace')}")
        for update in message.updates if topic == STATUS_TOPIC else ():
            text = f"{_summary(update)} partition={message.partition}"
            self.on_message(StatusUpdate.decode(message.body).agent, text)

    def _reader(self) -> Consumer:
        if self._consumer is None:
            self._consumer = self._link.consumer()
            self._consumer.assign(
                [TopicPartition(topic.name, number) for topic in TOPICS for number in range(topic.partitions)]
            )
            self._consumer.seek_to_beginning()
        return self._consumer


def _summary(update: Update) -> str:
    what = "began" if isinstance(update, StartedAttempt) else "update"
    if isinstance(update, FinishedAttempt):
        what = update.result.status
    return f"{what} {update.task.task_id} attempt={update.task.attempt}"


def _with_retries(request: Callable[[], object]) -> None:
    """Repeat a request if Kafka answers too late, as on a busy machine. Raises Unavailable after TRIES times."""
    for left in reversed(range(TRIES)):
        try:
            request()
        except Unavailable:
            if not left:
                raise
        else:
            return


def _groups(admin: KafkaAdminClient) -> Mapping[str, Sequence[str]]:
    """Return the names of all groups, each with the ids of its members."""
    names = [group["group_id"] for group in admin.list_groups()]
    found = admin.describe_groups(names) if names else {}
    return {name: [member["member_id"] for member in group["members"]] for name, group in found.items()}

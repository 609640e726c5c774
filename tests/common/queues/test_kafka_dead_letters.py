"""Dead letters in Kafka: they block no topic, and those that were handled never return."""

import time
from collections.abc import Iterator
from contextlib import closing
from itertools import count

import pytest
from kafka import OffsetAndMetadata, TopicPartition

from common.domain.errors import BadMessage
from common.domain.messages import ControlMessage, Dispatch
from common.queues.dead_letters import DeadLetter, KafkaDeadLetters
from common.queues.kafka.bus import KafkaBus, agent_of, inbox_topic, status_topic
from common.queues.kafka.client.connections import KafkaConnections, Topic
from common.queues.kafka.queue import Codec, KafkaQueue
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.until import until

NUMBERS = count()


class System:
    """The bus of one system, and other programs that write to it."""

    def __init__(self, servers: str) -> None:
        self._servers = servers
        self.namespace = f"letters{next(NUMBERS)}-{time.monotonic_ns()}."
        self.topic = status_topic(self.namespace)
        self.link = KafkaConnections(servers, "test")
        self.bus = KafkaBus(self.link, self.namespace, 30)
        self.manager = self.bus.status("manager-1")

    def push(self, *bodies: bytes) -> None:
        self.link.ensure_topics([self.topic])
        self.link.send([(self.topic.name, None, body, []) for body in bodies])

    def letters(self, many: int) -> list[DeadLetter]:
        """Return the letters, newest first, like a new program sees them. Managers read until there are so many."""

        def found() -> list[DeadLetter] | None:
            self.manager.take(2000, 0.1)
            self.manager.ack()
            seen = self.kept()
            return seen if len(seen) == many else None

        return until(lambda: found() if many else [self.kept()], 30, what=f"{many} dead letters") or []

    def kept(self) -> list[DeadLetter]:
        with closing(self.program()) as letters:
            return list(letters.newest(10_000))

    def program(self) -> KafkaDeadLetters:
        return KafkaDeadLetters(KafkaConnections(self._servers, "test"), self.namespace)

    def alarming(self) -> int:
        """Return how many letters a manager counts for the alert."""
        return sum(one.waiting for one in self.bus.traffic() if one.name.endswith(".dlq"))


@pytest.fixture
def system(kafka: Cluster) -> Iterator[System]:
    system = System(kafka.environment["DTS_KAFKA"])
    yield system
    system.bus.close()


@pytest.mark.long
def test_a_large_binary_message_is_stored_as_an_excerpt_and_blocks_nothing(system: System) -> None:
    system.push(b"\xff" * 600_000, b"after it")
    # They can be read in any order, because they are in different partitions.
    large, after = sorted(system.letters(2), key=lambda letter: letter.whole)
    assert (after.body, after.whole) == ("after it", True)
    assert not large.whole
    assert "of 600,000 bytes" in large.reason
    assert large.body.encode(errors="surrogateescape") == b"\xff" * 65_536
    with closing(system.program()) as program, pytest.raises(BadMessage, match="only the beginning"):
        program.replay(next(letter for letter in program.newest(2) if not letter.whole))


@pytest.mark.long
def test_a_topic_with_a_small_limit_gets_a_short_excerpt(system: System) -> None:
    dead = f"{system.topic.name}.dlq"
    system.link.ensure_topics([Topic(dead, 1, 3600)])
    with system.link.admin() as admin:
        from kafka.admin import ConfigResource, ConfigResourceType

        admin.alter_configs([ConfigResource(ConfigResourceType.TOPIC, dead, configs={"max.message.bytes": "20000"})])
    system.push("日本".encode() * 20_000)
    (letter,) = system.letters(1)
    assert not letter.whole


@pytest.mark.long
def test_dropped_letters_never_return_and_the_alert_clears(system: System) -> None:
    system.push(*(b"rubbish %d" % number for number in range(1500)))
    newest, *others = system.letters(1500)
    assert system.alarming() == 1500
    with closing(system.program()) as program:
        letters = program.newest(10_000)
        # Every second one, so that the list of handled messages is as long as possible.
        assert program.drop_all(letters[::2]) == 750
        assert program.drop_all(letters[::2]) == 0
    assert len(system.kept()) == system.alarming() == 750
    with closing(system.program()) as program:
        assert program.drop_all(program.newest(10_000)) == 750
    assert (system.kept(), system.alarming()) == ([], 0)
    system.push(b"new")
    assert [letter.body for letter in system.letters(1)] == ["new"]
    assert system.alarming() == 1
    assert newest not in others


@pytest.mark.long
def test_the_notes_of_an_earlier_version_are_still_valid(system: System) -> None:
    system.push(*(b"%d" % number for number in range(6)))
    letters = system.letters(6)[::-1]
    with closing(system.link.consumer("dead-letters")) as before:
        place = TopicPartition(f"{system.topic.name}.dlq", 0)
        before.assign([place])
        before.commit({place: OffsetAndMetadata(2, "[3, 5]", -1)})
    assert system.kept() == [letters[4], letters[2]]
    assert system.alarming() == 6 - 4


@pytest.mark.long
def test_a_consumer_can_settle_messages_in_any_order(system: System) -> None:
    topic = Topic(f"{system.namespace}single", 1, 3600)
    form: Codec[bytes] = Codec(bytes, bytes)
    with closing(KafkaQueue(system.link, topic, "reader", form)) as queue:
        queue.put([b"%d" % number for number in range(3000)])
        messages = queue.take(3000, 30)
        for message in messages[1:1000:2]:
            assert queue.settle(message)
    with closing(KafkaQueue(system.link, topic, "reader", form)) as queue:
        assert [message.body for message in queue.take(9, 30)[:3]] == [b"0", b"2", b"4"]


def order(agent: str) -> Dispatch:
    return Dispatch(agent, "b", [("t", 1)])


@pytest.mark.long
def test_agents_whose_ids_differ_only_in_dots_and_underscores_have_separate_topics(system: System) -> None:
    agents = ["web.1", "web_1", "a.b_c", "a_b.c", "web.1.dlq", "plain"]
    inboxes = {agent: system.bus.inbox(agent) for agent in agents}
    for inbox in inboxes.values():
        inbox.open()
    system.bus.orders().publish([order(agent) for agent in agents])
    for agent, inbox in inboxes.items():
        assert [message.body for message in inbox.take(9, 30)] == [order(agent)]
    # A new scheduler finds them, too.
    assert sorted(system.bus.destinations()) == sorted(agents)
    system.bus.forget(["web_1"])
    until(lambda: "web_1" not in system.bus.destinations() and "web.1" in system.bus.destinations())


def test_an_agent_keeps_the_topic_of_an_earlier_version(system: System) -> None:
    old = Topic(f"{system.namespace}task-dispatch-topic.web_1", 1, 3600)
    system.link.ensure_topics([old])
    system.bus.orders().publish([order("web_1")])
    with closing(KafkaQueue(system.link, old, "old-agent", Codec(ControlMessage.encode, Dispatch.decode))) as queue:
        assert [message.body for message in queue.take(9, 30)] == [order("web_1")]


def test_a_dead_letter_topic_is_not_mistaken_for_an_agent(system: System) -> None:
    inbox = system.bus.inbox("agent-1")
    inbox.open()
    system.link.send([(f"{system.namespace}task-dispatch-topic.agent-1", None, b"stray", [])])
    until(lambda: not inbox.take(9, 0.2) and system.kept(), what="it to become a dead letter")
    assert system.bus.destinations() == ["agent-1"]


def test_a_topic_has_the_id_of_its_agent() -> None:
    assert inbox_topic("", "agent-1", 1) == Topic("agent-1", 1, 1)
    for agent in ("web_1", "a.dlq", "agent-1"):
        topic = inbox_topic("", agent, 1)
        assert agent_of(topic.fallback_name or topic.name) == agent

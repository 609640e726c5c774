"""The contract of Bus, on lists in a fake and a real Redis, and on Kafka. Differences are named in the tests."""

import json
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from typing import TypeVar
from uuid import uuid4

import pytest

from common.clock import SystemClock
from common.contracts import Bus, Message, Queue
from common.domain.attempt import Attempt, FinishedAttempt, LogChunk
from common.domain.errors import Unavailable
from common.domain.ids import IdGenerator
from common.domain.messages import (
    MARKER,
    Cancel,
    Dispatch,
    Drain,
    Heartbeat,
    LogUpdate,
    ReturnedAttempt,
    StartedAttempt,
    StatusUpdate,
)
from common.domain.result import Reason, TerminationProof, failure, success
from common.messaging.dead_letters import DeadLetter, DeadLetters, KafkaDeadLetters, RedisDeadLetters
from common.messaging.kafka.bus import KafkaBus, headers_of, status_topic
from common.messaging.redis.bus import RedisBus
from common.store.keys import Keys
from common.transports.kafka.client import KafkaConnections
from dts_tools.lab.until import until
from tests.support.servers import USUAL, RedisServer

T = TypeVar("T")
SESSION = 30.0
"""Seconds. On a busy machine, a manager can miss a shorter one, and loses its messages to the next."""
WITHIN = 45.0
TASK = Attempt("task-1", 2, "agent-1", "boot-1")


@dataclass
class BusBackend:
    """The server of a bus: creates handles, and shows the stored messages."""

    kind: str
    bus: Callable[[float], Bus]
    tell: Callable[[bytes], None]
    letters: Callable[[], DeadLetters]
    made: list[Bus] = field(default_factory=list)

    def handle(self, session: float = SESSION) -> Bus:
        bus = self.bus(session)
        self.made.append(bus)
        return bus


@pytest.fixture(params=["fake", USUAL, pytest.param("kafka", marks=pytest.mark.long)])
def backend(request: pytest.FixtureRequest) -> Iterator[BusBackend]:
    if request.param == "kafka":
        backend = _kafka(request.getfixturevalue("kafka").environment["DTS_KAFKA"])
    else:
        backend = _redis(request.getfixturevalue("redis_of")(request.param))
    yield backend
    for bus in backend.made:
        bus.close()


def _redis(served: RedisServer) -> BusBackend:
    keys, redis = Keys(), served.client()
    return BusBackend(
        "lists",
        lambda session: RedisBus(served.client, keys, IdGenerator(SystemClock()), session),
        lambda raw: _none(redis.lpush(keys.status_queue, raw)),
        lambda: RedisDeadLetters(redis, keys),
    )


def _kafka(servers: str) -> BusBackend:
    namespace = f"bus-{uuid4().hex}."

    def tell(raw: bytes) -> None:
        link = KafkaConnections(servers, "test")
        link.make([status_topic(namespace)])
        link.send([(status_topic(namespace).name, None, raw, [])])
        link.close()

    return BusBackend(
        "kafka",
        lambda session: KafkaBus(KafkaConnections(servers, "test"), namespace, session),
        tell,
        lambda: KafkaDeadLetters(KafkaConnections(servers, "test"), namespace),
    )


def _none(_: object) -> None: ...


def taken(queue: Queue[T], many: int) -> list[Message[T]]:
    """Take this many messages, with as many calls as needed."""
    found: list[Message[T]] = []

    def all_there() -> bool:
        found.extend(queue.take(100, 0.2))
        return len(found) >= many

    until(all_there, WITHIN, what=f"{many} messages")
    return found


def beat(agent: str, number: int) -> Heartbeat:
    return Heartbeat(
        agent=agent,
        boot="boot-1",
        number=number,
        told=7,
        running=1,
        free=3,
        cpu=0.5,
        own=0.25,
        memory=0.1,
        idle=1.5,
        draining=False,
        waiting=frozenset({("a", 1)}),
        held=frozenset({("b", 2), ("c", 3)}),
    )


def test_orders_reach_only_the_agent_that_they_are_for(backend: BusBackend) -> None:
    leader, one, other = backend.handle(), backend.handle().inbox("agent-1"), backend.handle().inbox("agent-2")
    one.open()
    other.open()
    orders = leader.orders()
    orders.warm(["agent-1", "agent-2"])
    mine = [
        Dispatch("agent-1", "boot-1", [("a", 1), ("b", 2)]),
        Cancel("agent-1", "boot-1", [("a", 1)]),
        Drain("agent-1", "boot-1", []),
    ]
    orders.publish([*mine, Dispatch("agent-2", "boot-2", [("c", 1)])])
    assert [message.body for message in taken(one, 3)] == mine
    assert [message.body for message in taken(other, 1)] == [Dispatch("agent-2", "boot-2", [("c", 1)])]


def test_orders_from_before_an_inbox_was_opened_are_not_read(backend: BusBackend) -> None:
    if backend.kind == "lists":
        return  # Lists still contain them, but the inbox drops messages for an earlier boot.
    leader = backend.handle().orders()
    leader.publish([Dispatch("agent-1", "boot-1", [("old", 1)])])
    inbox = backend.handle().inbox("agent-1")
    inbox.open()
    leader.publish([Dispatch("agent-1", "boot-2", [("new", 1)])])
    assert [message.body.tasks for message in taken(inbox, 1)] == [[("new", 1)]]


def test_updates_of_agents_arrive_unchanged_and_in_order(backend: BusBackend) -> None:
    proof = TerminationProof("cgroup", True, (("TERM", 3),), 0.5)
    ends = [
        FinishedAttempt(TASK, success("hi", 2), LogChunk(TASK, 0, "hi"), 1.25),
        FinishedAttempt(TASK, failure(Reason.SIGNAL, "“no” \x00 \n"), LogChunk(TASK, 3, "日本語\ufffd")),
        FinishedAttempt(TASK, type(success())(success().status, None, 0, "", "", 0, proof), LogChunk(TASK, 0, "")),
    ]
    messages = [
        StatusUpdate("agent-1", "boot-1", 1, [StartedAttempt(TASK, 0.5), ends[0]]),
        StatusUpdate("agent-1", "boot-1", 2, ends[1:]),
        StatusUpdate("agent-1", "boot-1", 3, [ReturnedAttempt(TASK)]),
    ]
    agent, manager = backend.handle().status(), backend.handle().status("manager-1")
    for update in messages:
        agent.put([update])
    assert [message.body for message in taken(manager, 3)] == messages
    manager.ack()
    manager.close()


def test_output_has_its_own_topic(backend: BusBackend) -> None:
    piece = LogUpdate(LogChunk(TASK, 70_000, "x" * 100_000 + "é"))
    backend.handle().logs().put([piece])
    manager = backend.handle().logs("manager-1")
    assert [message.body for message in taken(manager, 1)] == [piece]
    assert backend.handle().status("manager-1").take(10, 0.2) == []


def test_the_newest_heartbeat_of_each_agent_is_returned(backend: BusBackend) -> None:
    bus, beats = backend.handle(), backend.handle().beats()
    beats.look(0.5)
    for number in (1, 2):
        bus.beat(beat("agent-1", number))
    bus.beat(beat("agent-2", 9))

    def seen() -> bool:
        found = beats.look(0.2)
        assert {agent: info.number for agent, (info, _) in found.items()} == {"agent-1": 2, "agent-2": 9}
        assert found["agent-1"][0] == beat("agent-1", 2)
        assert 0 <= found["agent-1"][1] < WITHIN
        return True

    until(seen, WITHIN)
    beats.close()


@pytest.mark.long
def test_messages_that_a_silent_manager_did_not_settle_go_to_another(backend: BusBackend) -> None:
    updates = [StatusUpdate(f"agent-{n}", "b", n, [ReturnedAttempt(TASK)]) for n in range(1, 9)]
    backend.handle().status().put(updates)
    first = backend.handle(session=1.0).status("manager-1")
    some = taken(first, 1)
    if backend.kind == "kafka":
        # Stop all its threads, as if it had been killed, so that it sends no heartbeats.
        first._consumer._coordinator._heartbeat_enabled = False  # type: ignore[attr-defined]
        first.close()
    second = backend.handle().status("manager-2")
    numbers = {message.body.number for message in taken(second, len(updates))}
    assert numbers == {update.number for update in updates}
    second.ack()
    assert some
    second.close()


def test_a_marker_arrives_after_the_updates_of_its_agent(backend: BusBackend) -> None:
    agents = [f"agent-{number}" for number in range(12)]
    backend.handle().status().put([StatusUpdate(agent, "b", 1, [ReturnedAttempt(TASK)]) for agent in agents])
    backend.handle().status().put([StatusUpdate(MARKER + agent, "term", 1, []) for agent in agents])
    manager = backend.handle().status("manager-1")
    order = [message.body.agent for message in taken(manager, 2 * len(agents))]
    manager.close()
    assert [agent for agent in agents if order.index(MARKER + agent) < order.index(agent)] == []


def test_waiting_messages_can_be_observed_without_taking_them(backend: BusBackend) -> None:
    bus = backend.handle()
    agent, manager = bus.status(), backend.handle().status("manager-1")
    name = Keys().status_queue if backend.kind == "lists" else status_topic("").name

    def waiting() -> int:
        """Return -1 while the number is unknown: a new Kafka first creates the topic for the offsets of groups."""
        with suppress(Unavailable):
            return _waiting()
        return -1

    def _waiting() -> int:
        return sum(one.waiting for one in bus.traffic() if one.name.endswith(name))

    agent.put([StatusUpdate("agent-1", "b", 0, [ReturnedAttempt(TASK)])])
    until(lambda: waiting() == 1, WITHIN, what="a backlog that waits for the first manager")
    agent.put([StatusUpdate("agent-1", "b", 1, [ReturnedAttempt(TASK)])])
    taken(manager, 2)
    manager.ack()
    until(lambda: waiting() == 0, WITHIN)
    agent.put([StatusUpdate("agent-1", "b", n, [ReturnedAttempt(TASK)]) for n in (2, 3)])
    until(lambda: waiting() == 2, WITHIN)
    taken(manager, 2)
    assert waiting() == 2
    manager.ack()
    until(lambda: waiting() == 0, WITHIN)
    manager.close()


def test_an_invalid_message_is_kept_and_can_be_sent_again_or_dropped(backend: BusBackend) -> None:
    manager = backend.handle().status("manager-1")
    for raw in (b"rubbish", b'{"schema":7}'):
        backend.tell(raw)
    letters = backend.letters()

    def kept() -> list[DeadLetter]:
        manager.take(10, 0.1)
        manager.ack()
        return [one for one in letters.newest(100) if one.body in ("rubbish", '{"schema":7}')]

    found = until(lambda: kept() if len(kept()) == 2 else [], WITHIN)
    garbage, other = sorted(found, key=lambda one: one.body)
    assert "not JSON" in garbage.reason
    assert "schema is 7" in other.reason
    assert letters.drop(other)
    assert [one.body for one in kept()] == ["rubbish"]
    assert letters.replay(next(one for one in kept() if one.body == "rubbish"))
    # It becomes a dead letter again, because it is still invalid.
    again = until(kept, WITHIN)
    assert [one.body for one in again] == ["rubbish"]
    assert letters.drop(again[0])
    assert kept() == []
    letters.close()
    manager.close()


def test_the_topic_of_a_removed_agent_is_deleted(backend: BusBackend) -> None:
    bus = backend.handle()
    bus.beat(beat("agent-1", 1))
    bus.beat(beat("agent-2", 1))
    bus.orders().publish([Dispatch("agent-1", "b", [("a", 1)]), Dispatch("agent-2", "b", [("b", 1)])])
    until(lambda: set(bus.destinations()) == {"agent-1", "agent-2"}, WITHIN)
    bus.forget(["agent-1"])
    until(lambda: set(bus.destinations()) == {"agent-2"}, WITHIN)
    # If an agent with this id returns, it gets messages again.
    inbox = backend.handle().inbox("agent-1")
    inbox.open()
    bus.orders().publish([Dispatch("agent-1", "b", [("c", 1)])])
    assert taken(inbox, 1)[0].body == Dispatch("agent-1", "b", [("c", 1)])


def test_headers_name_the_tasks_of_a_message() -> None:
    assert dict(headers_of("agent-1", [("t", 3)])) == {
        "schema": b"1",
        "agent": b"agent-1",
        "taskId": b"t",
        "attempt": b"3",
    }
    assert dict(headers_of("agent-1", [("t", 3), ("u", 1)]))["tasks"] == b"2"
    assert json.loads(Dispatch("a", "b", [("t", 1)]).encode())["schema"] == 1

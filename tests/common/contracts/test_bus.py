"""The built-in buses pass their contract, and also count their messages and keep dead letters."""

import json
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from uuid import uuid4

import pytest

from common.clock import SystemClock
from common.contracts import Bus
from common.domain.errors import Unavailable
from common.domain.ids import IdGenerator
from common.domain.messages import (
    Dispatch,
    ReturnedAttempt,
    StatusUpdate,
)
from common.queues.dead_letters import DeadLetter, DeadLetters, KafkaDeadLetters, RedisDeadLetters
from common.queues.kafka.bus import KafkaBus, headers_of, status_topic
from common.queues.kafka.client.connections import KafkaConnections
from common.queues.redis.bus import RedisBus
from common.store.keys import Keys
from dts_tools.lab.until import until
from dts_tools.testing.contracts.bus import TASK, WITHIN, BusContract, taken
from tests.support.servers import USUAL, RedisServer

SESSION = 30.0
"""Seconds. On a busy machine, a manager can miss a shorter one, and loses its messages to the next."""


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
        link.ensure_topics([status_topic(namespace)])
        link.send([(status_topic(namespace).name, None, raw, [])])
        link.close()

    return BusBackend(
        "kafka",
        lambda session: KafkaBus(KafkaConnections(servers, "test"), namespace, session),
        tell,
        lambda: KafkaDeadLetters(KafkaConnections(servers, "test"), namespace),
    )


def _none(_: object) -> None: ...


class TestBuses(BusContract):
    @pytest.fixture
    def connect(self, backend: BusBackend) -> Callable[[], Bus]:
        return backend.handle


@pytest.mark.long
@pytest.mark.parametrize("backend", ["kafka"], indirect=True)
def test_control_messages_from_before_an_inbox_was_opened_are_not_read(backend: BusBackend) -> None:
    """Lists still contain them, but an agent drops the messages for an earlier boot."""
    leader = backend.handle().orders()
    leader.publish([Dispatch("agent-1", "boot-1", [("old", 1)])])
    inbox = backend.handle().inbox("agent-1")
    inbox.open()
    leader.publish([Dispatch("agent-1", "boot-2", [("new", 1)])])
    assert [message.body.tasks for message in taken(inbox, 1)] == [[("new", 1)]]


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


def test_headers_name_the_tasks_of_a_message() -> None:
    assert dict(headers_of("agent-1", [("t", 3)])) == {
        "schema": b"1",
        "agent": b"agent-1",
        "taskId": b"t",
        "attempt": b"3",
    }
    assert dict(headers_of("agent-1", [("t", 3), ("u", 1)]))["tasks"] == b"2"
    assert json.loads(Dispatch("a", "b", [("t", 1)]).encode())["schema"] == 1

"""The built-in queues pass their contract, on a fake and on a real server."""

import json
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from typing import Any
from uuid import uuid4

import pytest

from common.clock import SystemClock
from common.contracts import Queue
from common.domain.errors import Unavailable
from common.domain.ids import IdGenerator
from common.queues.kafka.client.connections import KafkaConnections, Topic
from common.queues.kafka.queue import Codec, KafkaQueue
from common.queues.memory import MemoryBroker, MemoryQueue
from common.queues.redis.list import RedisListQueue
from common.store.keys import Keys
from common.store.scripts import Scripts
from dts_tools.lab.until import until
from dts_tools.testing.contracts.base import SOON
from dts_tools.testing.contracts.queue import QueueContract, QueueHarness, decode, encode, take_all
from tests.common.contracts.marks import mark
from tests.support.servers import USUAL, RedisServer

SHARED = ("memory", "fake", USUAL)
"""Implementations in which several consumers share one queue. In Kafka, each agent has its own topic."""

KEPT_ELSEWHERE = ("fake", USUAL, pytest.param("kafka", marks=pytest.mark.long))
"""Implementations that store dead letters on a server, which can be unavailable."""


class MemoryQueueHarness:
    def __init__(self) -> None:
        self._broker, self._ids = MemoryBroker(), IdGenerator(SystemClock())

    def handle(self, consumer: str = "agent-1") -> Queue[Any]:
        return MemoryQueue(self._broker, consumer, ids=self._ids, encode=encode, decode=decode)

    def push(self, body: bytes) -> None:
        with self._broker.changed:
            self._broker.waiting.append(body)
            self._broker.changed.notify_all()

    def dead(self) -> list[tuple[bytes, str]]:
        return self._broker.dead


class RedisQueueHarness:
    def __init__(self, redis_at: RedisServer, keys: Keys) -> None:
        self._at, self._keys, self._ids = redis_at, keys, IdGenerator(SystemClock())
        self._redis = redis_at.client()

    def handle(self, consumer: str = "agent-1") -> Queue[Any]:
        client = self._at.client(blocking=True)
        return RedisListQueue(
            client, self._keys, self._keys.tasks_queue, consumer, ids=self._ids, encode=encode, decode=decode
        )

    def push(self, body: bytes) -> None:
        self._redis.lpush(self._keys.tasks_queue, body)

    def dead(self) -> list[tuple[bytes, str]]:
        letters = self._redis.lrange(self._keys.dead_letters(self._keys.tasks_queue), 0, -1)
        found = [json.loads(letter) for letter in letters]
        return [(letter["body"].encode(errors="surrogateescape"), letter["reason"]) for letter in reversed(found)]


class KafkaQueueHarness:
    """Uses its own topic. The consumer is its only reader."""

    def __init__(self, servers: str) -> None:
        self._link = KafkaConnections(servers, "contract")
        self._topic = Topic(f"contract-{uuid4().hex}", 1, 3600)
        self._handles: list[KafkaQueue[Any]] = []

    def handle(self, consumer: str = "agent-1") -> Queue[Any]:
        handle: KafkaQueue[Any] = KafkaQueue(self._link, self._topic, consumer, Codec(encode, decode))
        self._handles.append(handle)
        return handle

    def push(self, body: bytes) -> None:
        self._link.ensure_topics([self._topic])
        self._link.send([(self._topic.name, None, body, [])])

    def dead(self) -> list[tuple[bytes, str]]:
        letters: KafkaQueue[Any] = KafkaQueue(
            self._link, Topic(f"{self._topic.name}.dlq", 1, 3600), "dead", Codec(encode, json.loads)
        )
        with closing(letters):
            found = [message.body for message in letters.take(100, 0)]
        return [(letter["body"].encode(errors="surrogateescape"), letter["reason"]) for letter in found]

    def close(self) -> None:
        for handle in self._handles:
            handle.close()
        self._link.close()


@mark(pytest.mark.long, "take_waits_for", "nothing_is_lost")
class TestQueues(QueueContract):
    @pytest.fixture(params=[*SHARED, pytest.param("kafka", marks=pytest.mark.long)])
    def harness(self, request: pytest.FixtureRequest) -> Iterator[QueueHarness]:
        if request.param == "memory":
            yield MemoryQueueHarness()
            return
        if request.param == "kafka":
            served_by_kafka = KafkaQueueHarness(request.getfixturevalue("kafka").environment["DTS_KAFKA"])
            yield served_by_kafka
            served_by_kafka.close()
            return
        served: RedisServer = request.getfixturevalue("redis_of")(request.param)
        yield RedisQueueHarness(served, Keys())
        served.empty()

    def _take_and_die(self, harness: QueueHarness) -> None:
        """Some of these queues exist only in this process. Their harnesses leave a replaced handle open."""
        assert harness.handle().take(1, SOON)

    @pytest.mark.parametrize("harness", SHARED, indirect=True)
    def test_two_consumers_never_receive_the_same_message(self, harness: QueueHarness) -> None:
        queues = [harness.handle("agent-1"), harness.handle("agent-2")]
        queues[0].put(range(200))
        with ThreadPoolExecutor(2) as threads:
            taken = list(threads.map(take_all, queues))
        assert sorted(taken[0] + taken[1]) == list(range(200))
        # Messages held by one consumer don't affect the next handle of the other.
        assert take_all(harness.handle("agent-1")) == taken[0]

    @pytest.mark.parametrize("harness", KEPT_ELSEWHERE, indirect=True)
    def test_if_a_dead_letter_can_not_be_stored_all_taken_messages_are_delivered_again(
        self, harness: QueueHarness, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        run_script = Scripts.call

        def away(*_: Any) -> None:
            raise Unavailable("just now")

        def without_dead_letters(scripts: Scripts, name: str, *args: Any) -> Any:
            return away() if name == "dead_letter" else run_script(scripts, name, *args)

        queue = harness.handle()
        queue.put([1])
        harness.push(b"no json")
        queue.put([2])
        with monkeypatch.context() as patched:
            patched.setattr(Scripts, "call", without_dead_letters)
            patched.setattr(KafkaConnections, "send", away)
            until(lambda: not _takes(queue), SOON, what="the unreadable message to be found")
        queue.ack()
        assert take_all(queue) == [1, 2]
        queue.ack()
        assert [body for body, _ in harness.dead()] == [b"no json"]
        assert take_all(harness.handle()) == []


def _takes(queue: Queue[Any]) -> bool:
    try:
        queue.take(10, 0)
    except Unavailable:
        return False
    return True

"""Runs the same contract tests for each implementation, on a fake and on a real server."""

import json
from collections.abc import Iterator
from contextlib import closing
from typing import Any, Protocol
from uuid import uuid4

import pytest

from common.clock import SystemClock
from common.contracts import Queue
from common.domain.errors import BadMessage
from common.domain.ids import IdGenerator
from common.messaging.kafka.queue import Codec, KafkaQueue
from common.messaging.memory import MemoryBroker, MemoryQueue
from common.messaging.redis.list import RedisListQueue
from common.store.keys import Keys
from common.transports.kafka.client import KafkaConnections, Topic
from tests.common.contracts.registry_backends import (
    FakeBackend,
    MemoryBackend,
    RedisBackend,
    RegistryBackend,
    ZooKeeperBackend,
)
from tests.support.servers import USUAL, RedisServer


class QueueHarness(Protocol):
    """A queue of messages, seen from outside."""

    def handle(self, consumer: str = "agent-1") -> Queue[Any]:
        """Return a new handle of a consumer. Message bodies are JSON values."""
        ...

    def push(self, body: bytes) -> None:
        """Add a raw body, like a program that doesn't use `encode`."""
        ...

    def dead(self) -> list[tuple[bytes, str]]:
        """Return the bodies and reasons of the dead letters, oldest first."""
        ...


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
        self._link.make([self._topic])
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


SHARED = ("memory", "fake", USUAL)
"""Implementations in which several consumers share one queue. In Kafka, each agent has its own topic."""

KEPT_ELSEWHERE = ("fake", USUAL, pytest.param("kafka", marks=pytest.mark.long))
"""Implementations that store dead letters on a server, which can be unavailable."""


@pytest.fixture(params=[*SHARED, pytest.param("kafka", marks=pytest.mark.long)])
def harness(request: pytest.FixtureRequest) -> Iterator[QueueHarness]:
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


@pytest.fixture(params=["memory", "fake", USUAL, pytest.param("zookeeper", marks=pytest.mark.long)])
def backend(request: pytest.FixtureRequest) -> Iterator[RegistryBackend]:
    made = _place(request)
    with made.at_the_end:
        yield made


def _place(request: pytest.FixtureRequest) -> MemoryBackend | FakeBackend | RedisBackend | ZooKeeperBackend:
    match request.param:
        case "memory":
            return MemoryBackend()
        case "zookeeper":
            return ZooKeeperBackend(request.getfixturevalue("zookeeper").member("zookeeper").port)
        case kind:
            served = request.getfixturevalue("redis_of")(kind)
            return FakeBackend(served) if kind == "fake" else RedisBackend(served)


def encode(body: Any) -> bytes:
    return json.dumps(body).encode()


def decode(raw: bytes) -> Any:
    try:
        return json.loads(raw)
    except (ValueError, RecursionError) as error:
        raise BadMessage(f"not JSON: {error}") from error

"""Topics that somebody deletes while they are used."""

import time
from collections.abc import Iterator
from contextlib import closing

import pytest

from common.domain.errors import Unavailable
from common.queues.kafka.client.connections import KafkaConnections, Topic
from common.queues.kafka.queue import Codec, KafkaQueue
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.until import until

WITHIN = 60.0


class Inbox:
    """The reader of a new topic, and an operator."""

    def __init__(self, servers: str) -> None:
        self.topic = Topic(f"deleted-{time.monotonic_ns()}", 1, 60.0)
        self.link, self.operator = KafkaConnections(servers, "reader"), KafkaConnections(servers, "operator")
        self.queue: KafkaQueue[str] = KafkaQueue(self.link, self.topic, "", Codec(str, bytes.decode))

    def delete(self) -> None:
        self.operator.remove([self.topic.name])
        until(lambda: not self.exists(), WITHIN)

    def exists(self) -> bool:
        return self.topic.name in self.operator.topics()

    def read(self) -> list[str]:
        try:
            return [message.body for message in self.queue.take(10, 0.3)]
        except Unavailable:
            return []

    def comes_back(self) -> None:
        until(lambda: self.read() == [] and self.exists(), WITHIN, what="the reader to create its topic")
        until(lambda: self.operator.send([(self.topic.name, None, b"again", [])]) or "again" in self.read(), WITHIN)

    def close(self) -> None:
        self.queue.close()
        self.link.close()
        self.operator.close()


@pytest.fixture
def inbox(kafka: Cluster) -> Iterator[Inbox]:
    with closing(Inbox(kafka.environment["DTS_KAFKA"])) as inbox:
        inbox.link.ensure_topics([inbox.topic])
        yield inbox


@pytest.mark.long
def test_a_reader_creates_its_topic_again_if_it_is_deleted_before_it_opens(inbox: Inbox) -> None:
    # An agent registers only when it listens. So nobody else would send to its topic, and create it.
    inbox.delete()
    inbox.comes_back()


def test_a_sender_whose_producer_is_given_up_by_another_thread_is_told_to_try_again(
    inbox: Inbox, monkeypatch: pytest.MonkeyPatch
) -> None:
    message = [(inbox.topic.name, None, b"word", [])]
    producer = inbox.link._shared_producer()
    wait = producer._wait_on_metadata

    def given_up_meanwhile(topic: str, within: int) -> None:
        inbox.link._discard_producer(producer)
        until(lambda: producer._sender._client._net._closed, WITHIN)
        wait(topic, within)

    monkeypatch.setattr(producer, "_wait_on_metadata", given_up_meanwhile)
    with pytest.raises(Unavailable):
        inbox.link.send(message)
    inbox.link.send(message)

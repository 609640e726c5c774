"""The floor for a task in a stage with Kafka: a message to another process, and its answer by a second topic.

Nothing else is done with the message.
"""

import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager

from kafka import KafkaConsumer, KafkaProducer, TopicPartition

from common.queues.kafka.client.connections import KafkaConnections, Topic, end_offsets

WITHIN = 10.0
"""The time limit for an answer, in seconds."""


class KafkaRoundTrip:
    """Sends messages to another process that answers them."""

    def __init__(self, producer: KafkaProducer, consumer: KafkaConsumer, there: str) -> None:
        self._producer, self._consumer, self._there = producer, consumer, there

    def one(self, number: int) -> None:
        """Send one message and wait for its answer. Raises RuntimeError if none comes."""
        self._producer.send(self._there, b"%d" % number)
        deadline = time.monotonic() + WITHIN
        while time.monotonic() < deadline:
            for records in self._consumer.poll(100).values():
                if any(record.value == b"%d" % number for record in records):
                    return
        raise RuntimeError(f"no answer through Kafka within {WITHIN:g} s")


@contextmanager
def kafka_round_trip(servers: str) -> Iterator[KafkaRoundTrip]:
    """Run the answering process during the block."""
    link = KafkaConnections(servers, "bench")
    stamp = time.monotonic_ns()
    there, back = (Topic(f"bench-{way}-{stamp}", 1, 3600) for way in ("there", "back"))
    link.ensure_topics([there, back])
    answerer = subprocess.Popen(
        [sys.executable, "-P", "-m", "dts_tools.bench.kafka_baseline", servers, there.name, back.name],
        stdout=subprocess.PIPE,
    )
    try:
        if not answerer.stdout or not answerer.stdout.readline():
            raise RuntimeError("the process that answers through Kafka did not start")
        with closing(_producer(servers)) as producer, closing(_reader(link, back.name)) as consumer:
            hops = KafkaRoundTrip(producer, consumer, there.name)
            hops.one(-1)
            yield hops
    finally:
        answerer.kill()
        answerer.wait()
        link.remove([there.name, back.name])
        link.close()


def _producer(servers: str) -> KafkaProducer:
    return KafkaProducer(bootstrap_servers=servers.split(","), acks="all", linger_ms=0)


def _reader(link: KafkaConnections, topic: str) -> KafkaConsumer:
    consumer = link.consumer()
    partition = TopicPartition(topic, 0)
    consumer.assign([partition])
    consumer.seek(partition, end_offsets(consumer, [partition])[partition])
    return consumer


def answer(servers: str, there: str, back: str) -> None:
    """Print a line when ready, then send each message from one topic back by the other, forever."""
    link = KafkaConnections(servers, "bench")
    producer, consumer = _producer(servers), _reader(link, there)
    sys.stdout.write("answering\n")
    sys.stdout.flush()
    while True:
        for records in consumer.poll(1000).values():
            for record in records:
                producer.send(back, record.value)


if __name__ == "__main__":
    answer(*sys.argv[1:])

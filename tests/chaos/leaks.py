"""Searches everything that a system has stored for the value of a secret."""

from base64 import b64encode
from collections.abc import Iterable, Iterator, Mapping
from contextlib import closing, suppress
from pathlib import Path

from kafka import TopicPartition
from redis import Redis

from common.queues.kafka.bus import DISPATCH_TOPIC, HEARTBEAT_TOPIC, LOG_TOPIC, STATUS_TOPIC
from common.queues.kafka.client.connections import KafkaConnections, end_offsets
from common.store.tasks import TaskStore
from dts_tools.doctor.history.archived import ArchiveRecords
from dts_tools.lab.until import until
from tests.support.live_files import paths_in

Contents = Iterable[tuple[str, bytes]]
"""Where something is stored, and its bytes."""
_READ = {
    "string": ("GET",),
    "hash": ("HGETALL",),
    "list": ("LRANGE", 0, -1),
    "set": ("SMEMBERS",),
    "zset": ("ZRANGE", 0, -1),
    "stream": ("XRANGE", "-", "+"),
}


def find_leaks(places: Mapping[str, Contents], value: str, marker: str) -> Iterator[str]:
    """Yield each place with the value. `marker` is a text that all places have, to prove that they can be searched."""
    raw = value.encode()
    forms = [raw, *(b64encode(raw[skip:])[:-4] for skip in range(3))]
    for place, contents in places.items():
        marked = False
        for where, content in contents:
            marked = marked or marker.encode() in content
            if any(form in content for form in forms):
                yield f"the secret's value is in {place}: {where}"
        if not marked:
            yield f"the search of {place} proves nothing: it has not found the marker either"


def store_contents(redis: Redis) -> Contents:
    """Yield all keys. A dump would hide text, because it is compressed."""
    for key in redis.scan_iter(count=1000):
        if how := _READ.get(str(redis.type(key))):
            yield key, repr((key, redis.execute_command(how[0], key, *how[1:]))).encode()  # type: ignore[no-untyped-call]


def archive_contents(records: ArchiveRecords, store: TaskStore) -> Contents:
    """Yield all archived tasks with their output, which is compressed in the files."""
    for task in records.tasks():
        attempts = range(1, int(task.fields["attempt"]) + 1) if "job" in task.fields else ()
        yield task.task_id, repr((task, [store.read_log(task.task_id, one) for one in attempts])).encode()


def file_contents(folder: Path) -> Contents:
    """Yield all files: logs, spools, the files of tasks, and all that Redis has ever appended to its log."""
    for path in paths_in(folder):
        # Kafka's indexes are large and empty.
        with suppress(FileNotFoundError):
            if not path.is_symlink() and not path.suffix.endswith("index"):
                yield str(path.relative_to(folder)), path.read_bytes()


def topic_contents(servers: str) -> Contents:
    """Yield all messages of the system's topics, with their dead letters. Other tests may share the server."""
    with closing(KafkaConnections(servers, "chaos")) as link, closing(link.consumer()) as consumer:
        topics = [
            name
            for name in link.topics()
            if name.startswith((DISPATCH_TOPIC, STATUS_TOPIC, LOG_TOPIC, HEARTBEAT_TOPIC))
        ]
        places = [TopicPartition(name, one) for name in topics for one in consumer.partitions_for_topic(name) or ()]
        consumer.assign(places)
        consumer.seek_to_beginning()
        ends, found = end_offsets(consumer, places), []

        def read_all() -> bool:
            for place, messages in consumer.poll(200).items():
                found.extend((place.topic, repr((one.key, one.value, one.headers)).encode()) for one in messages)
            return all(consumer.position(place) >= end for place, end in ends.items())

        until(read_all, 300, every=0, what="the end of all topics")
    return found

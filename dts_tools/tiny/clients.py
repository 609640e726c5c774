"""What the prompt of `dts tiny` reads from the servers and sends to them."""

import json
from collections.abc import Iterator, Mapping
from contextlib import closing, suppress
from http.client import HTTPConnection
from urllib.parse import urlsplit

from redis import Redis

QUEUE, COUNTER = "queue:tasks", "last-task-number"
LIMIT = 15
"""Seconds to wait for a server. The learner may have killed or frozen it."""
LAST_MESSAGES = 3

Settings = Mapping[str, str]


def redis_of(settings: Settings) -> Redis:
    """Return a client that reads all values as text."""
    url = settings["DTS_REDIS_URL"]
    return Redis.from_url(url, decode_responses=True, encoding_errors="replace", socket_timeout=LIMIT)


def new_task(redis: Redis, content: str) -> str:
    """Return the message for a task with the next number."""
    return json.dumps({"taskId": f"task-{redis.incr(COUNTER)}", "content": content}, ensure_ascii=False)


def tasks(redis: Redis) -> dict[str, str]:
    """Return the status and result of each task, or the list in which it waits, or '' if Redis does not have it."""
    found = {f"task-{number + 1}": "" for number in range(int(redis.get(COUNTER) or 0))}
    for queue in redis.scan_iter("queue:*", _type="list"):
        for message in redis.lrange(queue, 0, -1):
            with suppress(ValueError, TypeError, KeyError):
                found[str(json.loads(message)["taskId"])] = str(queue)
    for key in redis.scan_iter("task:*", _type="hash"):
        status, result = redis.hmget(key, ["status", "result"])
        shown = f"  {json.dumps(str(result)[:80], ensure_ascii=False)}" if result else ""
        found[str(key).removeprefix("task:")] = f"{status!s}{shown}"
    return found


def nodes(settings: Settings) -> list[str]:
    """Return the ephemeral nodes in ZooKeeper with their data, the oldest of each parent first."""
    from kazoo.client import KazooClient
    from kazoo.exceptions import NoNodeError

    def below(parent: str) -> Iterator[tuple[str, int, str]]:
        for child in zookeeper.get_children(parent or "/"):
            with suppress(NoNodeError):
                data, stat = zookeeper.get(path := f"{parent}/{child}")
                if stat.ephemeralOwner:
                    yield parent, stat.czxid, f"{path}  {data.decode(errors='replace')}".rstrip()
                yield from below(path)

    with closing(KazooClient(settings["DTS_ZOOKEEPER"])) as zookeeper:
        zookeeper.start(LIMIT)
        try:
            return [line for _, _, line in sorted(below(""))]
        finally:
            zookeeper.stop()


def topics(settings: Settings) -> Iterator[str]:
    """Yield each topic, then its last messages with their offsets. This moves the offset of no group."""
    from kafka import KafkaConsumer, TopicPartition

    with closing(KafkaConsumer(bootstrap_servers=settings["DTS_KAFKA"], consumer_timeout_ms=LIMIT * 1000)) as consumer:
        for topic in sorted(consumer.topics()):
            yield topic
            partition = TopicPartition(topic, 0)
            if end := consumer.end_offsets([partition])[partition]:
                consumer.assign([partition])
                consumer.seek(partition, max(0, end - LAST_MESSAGES))
                for message in consumer:
                    yield f"  {message.offset}: {(message.value or b'').decode(errors='replace')[:200]}"
                    if message.offset >= end - 1:
                        break


def send(settings: Settings, topic: str, text: str) -> int | None:
    """Append a message to a topic, and return its offset, or None if there is no such topic."""
    from kafka import KafkaConsumer, KafkaProducer

    with closing(KafkaConsumer(bootstrap_servers=settings["DTS_KAFKA"])) as consumer:
        if topic not in consumer.topics():
            return None
    with closing(KafkaProducer(bootstrap_servers=settings["DTS_KAFKA"])) as producer:
        return int(producer.send(topic, text.encode()).get(LIMIT).offset)


def request(settings: Settings, method: str, path: str, body: str | None = None) -> str:
    """Send a request to the task-api, and return the status and body of its answer."""
    headers = {"Authorization": f"Bearer {settings['DTS_API_TOKEN']}", "Content-Type": "application/json"}
    with closing(HTTPConnection(urlsplit(settings["DTS_API_URL"]).netloc, timeout=LIMIT)) as connection:
        connection.request(method, path, body.encode() if body else None, headers)
        with connection.getresponse() as answer:
            text = answer.read().decode(errors="replace").strip()
    with suppress(ValueError):
        # Flask escapes all characters outside of ASCII.
        text = json.dumps(json.loads(text), ensure_ascii=False, separators=(",", ":"))
    return f"{answer.status} {text}"

"""The bus with Redis lists, for systems without Kafka."""

import threading
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import ExitStack, closing
from itertools import islice
from typing import TypeVar

from redis import Redis

from common.contracts import ControlMessageSender, HeartbeatSubscription, Message, Queue, QueueStats, QueueSubscription
from common.domain.errors import BadMessage
from common.domain.ids import IdGenerator
from common.domain.messages import MARKER, ControlMessage, Heartbeat, LogUpdate, StatusUpdate, decode_control_message
from common.process.service import interrupt_of
from common.queues.redis.list import RedisDispatches, RedisListQueue
from common.redis_client.connect import redis_errors
from common.store.keys import Keys
from common.store.scripts import Scripts

T = TypeVar("T")

MANAGER_CONSUMER = "managers"
"""The consumer name for agents' reports. All task-managers share it."""
STANDBY_RETRY_INTERVAL = 0.3
"""The most seconds between two tries to become the reader."""


class RedisBus:
    """The Bus on Redis lists. `client` creates clients and takes the options of `connect`.

    A task-manager that does not renew its lock for `session_timeout` seconds is replaced.
    """

    def __init__(self, client: Callable[..., Redis], keys: Keys, ids: IdGenerator, session_timeout: float) -> None:
        self._create_client = client
        self._keys = keys
        self._ids = ids
        self._session_timeout = session_timeout
        self._clients = ExitStack()
        self._redis = self._connect_redis()

    def orders(self) -> ControlMessageSender:
        """Return a sender of control messages to agents."""
        return RedisControlSender(self._redis, self._keys)

    def inbox(self, agent: str) -> QueueSubscription[ControlMessage]:
        return self._create_queue(self._keys.agent_queue(agent), agent, ControlMessage.encode, decode_control_message)

    def status(self, manager: str = "") -> Queue[StatusUpdate]:
        return self._create_manager_queue(self._keys.status_queue, manager, StatusUpdate.encode, StatusUpdate.decode)

    def logs(self, manager: str = "") -> Queue[LogUpdate]:
        return self._create_manager_queue(self._keys.logs_queue, manager, LogUpdate.encode, LogUpdate.decode)

    def beat(self, beat: Heartbeat) -> None:
        """Store the heartbeat in place of the agent's previous one."""
        with redis_errors():
            self._redis.hset(self._keys.heartbeats, beat.agent, beat.encode())

    def beats(self) -> HeartbeatSubscription:
        """Return a reader of all agents' heartbeats."""
        return RedisHeartbeats(self._redis, self._keys)

    def destinations(self) -> Sequence[str]:
        """Return the agents that have sent a heartbeat, and so may have a queue."""
        with redis_errors():
            return sorted(map(str, self._redis.hkeys(self._keys.heartbeats)))

    def forget(self, agents: Sequence[str]) -> None:
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            for agent in agents:
                queue = self._keys.agent_queue(agent)
                pipe.hdel(self._keys.heartbeats, agent)
                pipe.hdel(self._keys.applied_updates, agent, MARKER + agent)
                pipe.delete(queue, self._keys.moving(queue, agent), self._keys.in_flight_messages(queue, agent))
            pipe.execute()

    def traffic(self) -> Sequence[QueueStats]:
        queues = (self._keys.status_queue, self._keys.logs_queue)
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            for queue in queues:
                pipe.llen(queue)
                pipe.llen(self._keys.moving(queue, MANAGER_CONSUMER))
                pipe.hlen(self._keys.in_flight_messages(queue, MANAGER_CONSUMER))
                pipe.llen(self._keys.dead_letters(queue))
            counts = iter(pipe.execute())
        traffic = []
        for queue in queues:
            waiting, moving, in_flight, dead = islice(counts, 4)
            traffic.append(QueueStats(queue, waiting + moving + in_flight))
            if dead:
                traffic.append(QueueStats(self._keys.dead_letters(queue), dead))
        return traffic

    def close(self) -> None:
        self._clients.close()

    def _create_manager_queue[T](
        self, name: str, manager: str, encode: Callable[[T], str | bytes], decode: Callable[[bytes], T]
    ) -> Queue[T]:
        """Return a queue that only one task-manager reads at a time. Senders pass no `manager`, and need no lock."""
        queue = self._create_queue(name, MANAGER_CONSUMER, encode, decode)
        if not manager:
            return queue
        return ExclusiveReader(
            queue, Scripts(self._redis, self._keys), self._keys.reader_lock(name), manager, self._session_timeout
        )

    def _create_queue[T](
        self, name: str, consumer: str, encode: Callable[[T], str | bytes], decode: Callable[[bytes], T]
    ) -> QueueSubscription[T]:
        client = self._connect_redis(blocking=True)
        return RedisListQueue(client, self._keys, name, consumer, ids=self._ids, encode=encode, decode=decode)

    def _connect_redis(self, **options: bool) -> Redis:
        return self._clients.enter_context(closing(self._create_client(**options)))


class RedisControlSender(RedisDispatches):
    """Sends control messages to the agents' lists."""

    def warm(self, agents: Sequence[str]) -> None:
        """Do nothing: lists need no lookup."""


class ExclusiveReader(Queue[T]):
    """Lets one task-manager at a time read a list, because lists have no consumer groups.

    If the reader stops renewing its lock, another task-manager takes over.

    Messages that the previous reader had taken are delivered again. If it was only suspended, both may apply them, and
    the store refuses repeats.
    """

    def __init__(self, queue: Queue[T], scripts: Scripts, key: str, manager: str, session_timeout: float) -> None:
        self._queue = queue
        self._scripts = scripts
        self._lock_key = key
        self._manager = manager
        self._session_timeout = session_timeout
        self._renew_at = 0.0
        self.interrupt = interrupt_of(queue)

    def put(self, bodies: Iterable[T]) -> None:
        self._queue.put(bodies)

    def take(self, limit: int, timeout: float) -> Sequence[Message[T]]:
        if not self._acquire_or_renew_lock():
            threading.Event().wait(min(timeout, STANDBY_RETRY_INTERVAL, self._session_timeout / 10))
            return []
        # The lock has to be renewed in time.
        return self._queue.take(limit, min(timeout, self._session_timeout / 5))

    def ack(self) -> None:
        self._queue.ack()

    def reject(self, message: Message[T], reason: str) -> None:
        self._queue.reject(message, reason)

    def close(self) -> None:
        # A lifetime of 0 releases the lock.
        self._scripts.call("lock_reader", self._manager, [self._lock_key], [0])
        self._queue.close()

    def _acquire_or_renew_lock(self) -> bool:
        """Return whether this task-manager has the reader's lock, after trying to get or renew it if that is due."""
        now = time.monotonic()
        if now >= self._renew_at:
            ttl_ms = int(self._session_timeout * 1000)
            has_lock = bool(self._scripts.call("lock_reader", self._manager, [self._lock_key], [ttl_ms]))
            self._renew_at = now + self._session_timeout / 8 if has_lock else 0.0
        return self._renew_at > 0


class RedisHeartbeats:
    """Reads the newest heartbeats from a hash. Their age counts from when they were first seen here."""

    def __init__(self, redis: Redis, keys: Keys) -> None:
        self._redis = redis
        self._keys = keys
        self._latest: dict[str, tuple[Heartbeat, float]] = {}

    def look(self, timeout: float) -> Mapping[str, tuple[Heartbeat, float]]:
        """Poll for heartbeats. Returns each agent's newest one, and its age in seconds."""
        with redis_errors():
            stored = self._redis.hgetall(self._keys.heartbeats)
        now = time.monotonic()
        for agent, text in stored.items():
            try:
                beat = Heartbeat.decode(str(text).encode(errors="surrogateescape"))
            except BadMessage:
                # Invalid data from another program. The agent's next heartbeat will replace it.
                continue
            previous = self._latest.get(str(agent))
            if previous is None or (previous[0].boot, previous[0].number) != (beat.boot, beat.number):
                self._latest[str(agent)] = (beat, now)
        return {agent: (beat, now - seen_at) for agent, (beat, seen_at) in self._latest.items() if agent in stored}

    def close(self) -> None:
        """Nothing is held open."""

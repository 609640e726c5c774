"""KeyWatch: reads whether keys have work, and gets a hint from Redis when they change. Internal."""

from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager
from typing import Any

from redis import Redis, RedisError, ResponseError

from common.clock import Clock
from common.transports.redis.blocking import Interruption
from common.transports.redis.client import redis_errors
from common.transports.redis.internals import on_invalidation
from common.transports.redis.replication import ReplicatedClient

PAUSE_AFTER_DISCONNECT, PAUSE_AFTER_REFUSAL = 10.0, 600.0
"""After how many seconds to ask for hints again."""


class KeyWatch:
    """For one thread, except for `interrupt`. Reads raise Unavailable; hints just end.

    The hints are those of CLIENT TRACKING, so the writer of a key need not send any. They have their own connection,
    while the reads use the ordinary client, which follows a failover.
    """

    def __init__(self, redis: Redis, clock: Clock) -> None:
        self._redis, self._clock, self._ask_at = redis, clock, 0.0
        self._interruption, self.has_notifications = Interruption(), False
        self._changed: set[str] = set()
        self._hints: Any = None
        # The clients of fakeredis and of the simulation have no sockets, and the older protocol has no such messages.
        if isinstance(redis, ReplicatedClient) and str(redis.get_connection_kwargs().get("protocol")) == "3":
            self._hints = redis.connection_pool.connection_class(**redis.get_connection_kwargs())
        self.interrupt = self._interruption if self._hints else None

    def any_exists(self, keys: Sequence[str]) -> bool:
        with redis_errors():
            return bool(keys and self._redis.exists(*keys))

    def seconds_until_due(self, keys: Sequence[str]) -> dict[str, float]:
        """Return the seconds until the first time of each sorted set that exists, by the store's clock."""
        if not keys:
            return {}
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            for key in keys:
                pipe.zrange(key, 0, 0, withscores=True)
            pipe.time()
            *firsts, (seconds, micros) = pipe.execute()
        now = seconds + micros / 1e6
        return {key: first[0][1] / 1000 - now for key, first in zip(keys, firsts, strict=True) if first}

    def watch(self, keys: Collection[str]) -> None:
        """Ask for one hint for each key, at its next change. Further changes cost nothing."""
        if keys and self._hints and self._clock.monotonic() >= self._ask_at:
            with self._listening():
                if not self.has_notifications:
                    self._hints.send_command("CLIENT", "TRACKING", "ON")
                    self._hints.read_response()
                    on_invalidation(self._hints, self._changed.update)
                # A health check could reconnect, which would end the tracking unnoticed.
                self._hints.send_command("EXISTS", *keys, check_health=False)
                self._hints.read_response()
                self.has_notifications = True

    def wait_for_changes(self, timeout: float) -> set[str]:
        """Wait for hints, and return their keys. Returns at once if Redis gives no hints."""
        if self.has_notifications:
            with self._listening():
                while self._hints.can_read(0 if self._changed else timeout):
                    self._hints.read_response(push_request=True)
                    timeout = 0
        changed = set(self._changed)
        self._changed.clear()
        return changed

    def close(self) -> None:
        self.has_notifications = False
        if self._hints:
            self._hints.disconnect()

    @contextmanager
    def _listening(self) -> Iterator[None]:
        with self._interruption.applied_to(self._hints):
            try:
                yield
            except (RedisError, OSError) as error:
                self.close()
                pause = PAUSE_AFTER_REFUSAL if isinstance(error, ResponseError) else PAUSE_AFTER_DISCONNECT
                self._ask_at = self._clock.monotonic() + pause

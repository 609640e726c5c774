"""KeyWatch: reads whether keys have work, and is notified by Redis when they change."""

from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from typing import Any

from redis import Redis, RedisError, ResponseError
from redis.connection import DefaultParser

from common.clock import Clock
from common.redis_client.blocking import Interruption
from common.redis_client.connect import redis_errors
from common.redis_client.replication import ReplicatedClient

PAUSE_AFTER_DISCONNECT = 10.0
"""After how many seconds to ask for notifications again."""
PAUSE_AFTER_REFUSAL = 600.0
"""The same if the server has refused them."""


class KeyWatch:
    """For one thread, except for `interrupt`. Reads raise Unavailable; notifications just end.

    The notifications are those of CLIENT TRACKING, so the writer of a key need not send any. They have their own
    connection, while the reads use the ordinary client, which follows a failover.
    """

    def __init__(self, redis: Redis, clock: Clock) -> None:
        self._redis = redis
        self._clock = clock
        self._retry_at = 0.0
        self._interruption = Interruption()
        self.has_notifications = False
        self._changed_keys: set[str] = set()
        self._notification_connection: Any = None
        # The clients of fakeredis and of the simulation have no sockets, and the older protocol has no such messages.
        if isinstance(redis, ReplicatedClient) and str(redis.get_connection_kwargs().get("protocol")) == "3":
            options = redis.get_connection_kwargs() | {"parser_class": partial(_create_parser, self._changed_keys)}
            self._notification_connection = redis.connection_pool.connection_class(**options)
        self.interrupt = self._interruption if self._notification_connection else None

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
            *first_entries, (seconds, micros) = pipe.execute()
        now = seconds + micros / 1e6
        return {key: first[0][1] / 1000 - now for key, first in zip(keys, first_entries, strict=True) if first}

    def watch(self, keys: Collection[str]) -> None:
        """Ask for one notification for each key, at its next change. Further changes cost nothing."""
        if keys and self._notification_connection and self._clock.monotonic() >= self._retry_at:
            with self._disconnecting_on_error():
                if not self.has_notifications:
                    self._notification_connection.send_command("CLIENT", "TRACKING", "ON")
                    self._notification_connection.read_response()
                # A health check could reconnect, which would end the tracking unnoticed.
                self._notification_connection.send_command("EXISTS", *keys, check_health=False)
                self._notification_connection.read_response()
                self.has_notifications = True

    def wait_for_changes(self, timeout: float) -> set[str]:
        """Wait for notifications, and return the changed keys. Returns at once if Redis sends no notifications."""
        if self.has_notifications:
            with self._disconnecting_on_error():
                while self._notification_connection.can_read(0 if self._changed_keys else timeout):
                    self._notification_connection.read_response(push_request=True)
                    timeout = 0
        changed = set(self._changed_keys)
        self._changed_keys.clear()
        return changed

    def close(self) -> None:
        """Stop receiving Redis's notifications about changed keys."""
        self.has_notifications = False
        if self._notification_connection:
            self._notification_connection.disconnect()

    @contextmanager
    def _disconnecting_on_error(self) -> Iterator[None]:
        """Run a block that uses the connection for notifications. Another thread can interrupt its reads.

        A Redis or socket error is not raised: the connection is closed, and is not opened again for a while.
        """
        with self._interruption.allow_interrupting(self._notification_connection):
            try:
                yield
            except (RedisError, OSError) as error:
                self.close()
                pause = PAUSE_AFTER_REFUSAL if isinstance(error, ResponseError) else PAUSE_AFTER_DISCONNECT
                self._retry_at = self._clock.monotonic() + pause


def _create_parser(changed_keys: set[str], **options: Any) -> Any:
    """Return a parser that adds the keys in each notification to `changed_keys`. By default, redis-py drops them."""
    parser: Any = DefaultParser(**options)
    parser.set_invalidation_push_handler(partial(_add_changed_keys, changed_keys))
    return parser


def _add_changed_keys(changed_keys: set[str], notification: list[Any]) -> None:
    # A notification is ["invalidate", keys]. After a flush, the keys are None.
    changed_keys.update(notification[1] or [])

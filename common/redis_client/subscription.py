"""Subscription: listens on a channel, and gives up a connection that has become silent."""

from typing import Any

from redis import Redis

from common.clock import Clock
from common.redis_client.blocking import Interruption
from common.redis_client.connect import ANSWER_WITHIN, ReplicatedClient, redis_errors

CHECK_AFTER = 30.0
"""Seconds without a message after which the connection is checked. Messages are only hints, so this can be long."""


class Subscription:
    """For one thread, except for `interrupt`.

    A quiet channel looks like a frozen server. So it subscribes again from time to time, and expects a confirmation.
    """

    def __init__(self, redis: Redis, channel: str, clock: Clock) -> None:
        self._pubsub = redis.pubsub(ignore_subscribe_messages=False)
        self._channel = channel
        self._clock = clock
        # The clients of fakeredis and of the simulation have no sockets.
        self._uses_real_server = isinstance(redis, ReplicatedClient)
        self._next_liveness_check_at = 0.0
        self.interrupt = Interruption()

    def receive(self, seconds: float) -> dict[str, Any] | None:
        """Wait for a message, or for a confirmation, whose type is "subscribe". Raises Unavailable."""
        is_liveness_check = self._uses_real_server and self._clock.monotonic() >= self._next_liveness_check_at
        message: dict[str, Any] | None = None
        with redis_errors():
            # Subscribing again works like a ping: a live server confirms it.
            if is_liveness_check or not self._pubsub.subscribed:
                self._pubsub.subscribe(self._channel)
            with self.interrupt.allow_interrupting(getattr(self._pubsub, "connection", None)):
                message = self._pubsub.get_message(timeout=ANSWER_WITHIN if is_liveness_check else seconds)
        if message:
            self._next_liveness_check_at = self._clock.monotonic() + CHECK_AFTER
        elif is_liveness_check:
            # The server did not confirm. The next call reconnects to the current master.
            self.close()
        return message

    def close(self) -> None:
        self._pubsub.close()

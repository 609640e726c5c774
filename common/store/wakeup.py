"""The bells: Redis lists that signal that there is work, so that schedulers and agents need not poll."""

from redis import Redis

from common.store.keys import Keys
from common.transports.redis.blocking import BlockingCommands
from common.transports.redis.client import LONGEST_BLOCK, redis_errors


class WakeupSignal:
    """Waits for a bell: the list with the key `bell`, or by default the bell of ready tasks.

    `redis` must be a blocking client, because a repeated request could lose a signal.
    """

    def __init__(self, redis: Redis, keys: Keys, key: str = "") -> None:
        self._commands = BlockingCommands(redis)
        self._key = key or keys.pending_wakeup
        self.interrupt = self._commands.interrupt
        """A function that ends a wait early; None if this client can't do that."""

    def wait(self, timeout: float) -> bool:
        """Wait for the bell for up to about `timeout` seconds, and at most two.

        Returns whether the bell rang. Raises Unavailable.
        """
        with redis_errors():
            return self._commands.pop(self._key, min(timeout, LONGEST_BLOCK)) is not None

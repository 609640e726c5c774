"""Wake-up signals: Redis lists that get an element when there is work, so that schedulers and agents need not poll."""

from redis import Redis

from common.redis_client.blocking import BlockingCommands
from common.redis_client.connect import LONGEST_BLOCK, redis_errors
from common.store.keys import Keys


class WakeupSignal:
    """Waits for a signal in the Redis list `key`; by default for the signal that a task is ready.

    `redis` must be a blocking client, because a repeated request could lose a signal.
    """

    def __init__(self, redis: Redis, keys: Keys, key: str = "") -> None:
        self._commands = BlockingCommands(redis)
        self._key = key or keys.pending_wakeup
        self.interrupt = self._commands.interrupt
        """A function that ends a wait early; None if this client can't do that."""

    def wait(self, timeout: float) -> bool:
        """Wait for the signal for up to about `timeout` seconds, and at most two.

        Returns whether it came. Raises Unavailable.
        """
        with redis_errors():
            return self._commands.pop(self._key, min(timeout, LONGEST_BLOCK)) is not None

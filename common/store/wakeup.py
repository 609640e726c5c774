"""The bells: Redis lists that signal that there is work, so that schedulers and agents need not poll."""

from redis import Redis

from common.store.keys import Keys
from common.transports.redis.blocking import BlockingCommands
from common.transports.redis.client import LONGEST_BLOCK, redis_errors


class WakeupSignal:
    """Waits for the bell of ready tasks, or for `bell`.

    `redis` must be a blocking client, because a repeated request could lose a signal.
    """

    def __init__(self, redis: Redis, keys: Keys, bell: str = "") -> None:
        self._commands, self._bell = BlockingCommands(redis), bell or keys.bell
        self.interrupt = self._commands.interrupt
        """Ends a wait; None if this client can't."""

    def wait(self, timeout: float) -> bool:
        """Wait up to about `timeout` seconds, two at most. Returns whether it rang. Raises Unavailable."""
        with redis_errors():
            return self._commands.pop(self._bell, min(timeout, LONGEST_BLOCK)) is not None

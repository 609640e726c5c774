"""Wakeups: lets the long polls of joined agents look at the store again."""

from collections.abc import Iterable
from typing import Any

from redis import Redis

from common.redis_client.connect import LONGEST_BLOCK, redis_errors
from common.store.keys import Keys
from common.store.scripts import Scripts
from stage5_ops.agents.presence.keys import GatewayKeys
from stage5_ops.agents.presence.store import SCRIPTS

KEPT = 1000
"""About how many wake-ups are kept for readers that are late."""


class Wakeups:
    """Wake-ups are only hints: a poll that misses one answers when its time is over. Thread-safe; raises Unavailable.

    They are a stream, so that each task-api reads all of them, through any task-manager.
    """

    def __init__(self, redis: Redis, keys: Keys) -> None:
        self._redis, self._key = redis, GatewayKeys(keys).wakeups
        self._scripts = Scripts(redis, keys, SCRIPTS)

    def wake(self, agents: Iterable[str]) -> None:
        """Wake the polls of these agents."""
        if names := " ".join(sorted(set(agents))):
            self._scripts.call("wake_polls", "", [self._key], [KEPT, names])

    def after(self, cursor: str, timeout: float) -> tuple[str, list[str]]:
        """Return the next cursor, and the agents that were woken after `cursor`. Waits up to `timeout` seconds, or two.

        The first call passes '', and gets the cursor of the present at once.
        """
        with redis_errors():
            if not cursor:
                newest: Any = self._redis.xrevrange(self._key, count=1)
                return (str(newest[0][0]) if newest else "0-0"), []
            block = int(1000 * min(timeout, LONGEST_BLOCK))
            found: Any = self._redis.xread({self._key: cursor}, block=block if block > 0 else None)
        entries = found[self._key] if found else []
        agents = {agent for _, fields in entries for agent in fields.get("agents", "").split()}
        return (str(entries[-1][0]) if entries else cursor), sorted(agents)

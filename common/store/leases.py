"""Leases: for a limited time, an agent's boot has the exclusive right to run tasks under its id."""

from collections.abc import Mapping

from redis import Redis
from redis.exceptions import ResponseError

from common.domain.errors import DuplicateAgent
from common.domain.status import Answer
from common.store.keys import Keys
from common.store.scripts import Scripts
from common.text.phrases import encode_phrases
from common.transports.redis.client import redis_errors


class Leases:
    """Takes, renews and releases the leases of agents. Thread-safe; raises Unavailable."""

    def __init__(self, redis: Redis, keys: Keys) -> None:
        self._redis, self._keys = redis, keys
        self._scripts = Scripts(redis, keys)

    def take(self, agent: str, boot: str, seconds: float, info: Mapping[str, str | int]) -> bool:
        """Take a free lease. Also returns True if this boot holds it already. Never replaces another boot's lease.

        Raises DuplicateAgent if a direct agent asks for the name of a joined one.
        """
        members = [part for pair in info.items() for part in pair]
        return self._ask("lease", agent, [boot, int(seconds * 1000), "new", *members])

    def renew(self, agent: str, boot: str, seconds: float) -> bool:
        """Extend the lease to `seconds` from now.

        Returns False if the lease has expired or another boot has it. The caller must then stop all tasks.
        """
        return self._ask("lease", agent, [boot, int(seconds * 1000), "renew"])

    def release(self, agent: str, boot: str) -> None:
        """Release the lease at once, if this boot holds it."""
        self._ask("release", agent, [boot])

    def set_unready(self, agent: str, boot: str, reason: str) -> None:
        """Store in the lease why this boot can't start tasks. An empty `reason` says that it can.

        Does nothing if the boot does not hold the lease.
        """
        self._ask("unready", agent, [boot, reason, encode_phrases([reason])])

    def server(self) -> str:
        """Return the id of the Redis process. It changes with each restart and failover; '' if unknown."""
        try:
            with redis_errors():
                return str(self._redis.info("server").get("run_id", ""))
        except ResponseError:
            return ""

    def _ask(self, script: str, agent: str, args: list[str | int]) -> bool:
        keys = [self._keys.agent(agent), self._keys.known_agents, self._keys.evicted, self._keys.seen_agents]
        answer = self._scripts.call(script, agent, [*keys, self._keys.joined_agents], args)
        if Answer(answer) is Answer.CONFLICT:
            raise DuplicateAgent(f"{agent!r} is the name of a joined agent; start this agent with another --id")
        return Answer(answer) is not Answer.FENCED

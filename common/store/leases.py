"""Leases: for a limited time, an agent's boot has the exclusive right to run tasks under its id."""

from collections.abc import Mapping

from redis import Redis
from redis.exceptions import ResponseError

from common.domain.errors import DuplicateAgent
from common.domain.status import Answer
from common.redis_client.connect import redis_errors
from common.store.keys import Keys
from common.store.scripts import Scripts
from common.text.phrases import encode_phrases


class Leases:
    """Takes, renews and releases the leases of agents. Thread-safe; raises Unavailable."""

    def __init__(self, redis: Redis, keys: Keys) -> None:
        self._redis = redis
        self._keys = keys
        self._scripts = Scripts(redis, keys)

    def take(self, agent: str, boot_id: str, seconds: float, info: Mapping[str, str | int]) -> bool:
        """Take a free lease. Also returns True if this boot holds it already. Never replaces another boot's lease.

        Raises DuplicateAgent if a direct agent asks for the name of a joined one.
        """
        args: list[str | int] = [boot_id, int(seconds * 1000), "new"]
        for name, value in info.items():
            args += [name, value]
        return self._run_script("lease", agent, args)

    def renew(self, agent: str, boot_id: str, seconds: float) -> bool:
        """Extend the lease to `seconds` from now.

        Returns False if the lease has expired or another boot has it. The caller must then stop all tasks.
        """
        return self._run_script("lease", agent, [boot_id, int(seconds * 1000), "renew"])

    def release(self, agent: str, boot_id: str) -> None:
        """Release the lease at once, if this boot holds it."""
        self._run_script("release", agent, [boot_id])

    def set_unready(self, agent: str, boot_id: str, reason: str) -> None:
        """Store in the lease why this boot can't start tasks. An empty `reason` means that it can.

        Does nothing if the boot does not hold the lease.
        """
        self._run_script("unready", agent, [boot_id, reason, encode_phrases([reason])])

    def server(self) -> str:
        """Return the id of the Redis server process. It changes with each restart and failover; '' if unknown."""
        try:
            with redis_errors():
                return str(self._redis.info("server").get("run_id", ""))
        except ResponseError:
            return ""

    def _run_script(self, script: str, agent: str, args: list[str | int]) -> bool:
        """Run a script on the agent's lease. Returns False if it answers FENCED."""
        keys = self._keys
        script_keys = [keys.agent(agent), keys.known_agents, keys.evicted, keys.seen_agents, keys.joined_agents]
        answer = Answer(self._scripts.call(script, agent, script_keys, args))
        if answer is Answer.CONFLICT:
            raise DuplicateAgent(f"{agent!r} is the name of a joined agent; start this agent with another --id")
        return answer is not Answer.FENCED

"""ServerStore: what `dts server` reads and writes in Redis about itself."""

import json
from collections.abc import Mapping, Sequence
from itertools import chain

from redis import Redis

from common.redis_client.connect import redis_errors
from common.redis_client.when_full import ALLOW_WHEN_FULL, write_when_full
from common.store.keys import Keys
from common.text.timestamps import from_ms
from stage5_ops.hosting.server.keys import ServerKeys

_RECORD = """
if redis.call('EXISTS', KEYS[1]) == 0 then redis.call('HSET', KEYS[1], unpack(ARGV)) end
redis.setresp(3)
return redis.call('HGETALL', KEYS[1])
"""
_END_TERM = """
if redis.call('HGET', KEYS[1], 'candidate') == ARGV[1] then redis.call('HSET', KEYS[1], 'until', 0) end
"""
_PROPOSE_BROKERS = """
-- KEYS  1 server:brokers  2 scheduler:epoch  3 restore:holds
-- ARGV  1 this server  2 its brokers  3 the hold to record, then all servers
redis.call('HSET', KEYS[1], ARGV[1], ARGV[2])
redis.call('HSETNX', KEYS[1], '*', ARGV[2])
local answer = { redis.call('HGET', KEYS[1], '*') }
if answer[1] == ARGV[2] then return answer end
for i = 4, #ARGV do
  if redis.call('HGET', KEYS[1], ARGV[i]) ~= ARGV[2] then table.insert(answer, ARGV[i]) end
end
if #answer > 1 then return answer end
-- All servers wait, so none leads. The epochs of ZooKeeper are lower than those of Redis, and would be fenced for ever.
redis.call('SET', KEYS[2], 0, 'XX')
redis.call('RPUSH', KEYS[3], ARGV[3])
redis.call('HSET', KEYS[1], '*', ARGV[2])
return { ARGV[2] }
"""


class ServerStore:
    """Thread-safe; raises Unavailable. Repeating a call is safe."""

    def __init__(self, redis: Redis, keys: Keys) -> None:
        self._redis, self._keys, self._own = redis, keys, ServerKeys(keys)

    def installation(self) -> str:
        """Return the id of the data in this store; '' before the first server has started."""
        with redis_errors():
            return str(self._redis.get(self._own.installation) or "")

    def record_installation(self, installation: str) -> str:
        """Store this id unless the store has one. Returns the one that is stored."""
        write_when_full(self._redis, "SET", self._own.installation, installation, "NX")
        return self.installation()

    def fingerprints(self) -> dict[str, str]:
        """Return the fingerprints that a server has recorded, by the names of its keys."""
        with redis_errors():
            return {str(name): str(value) for name, value in self._redis.hgetall(self._own.fingerprints).items()}

    def record_fingerprints(self, fingerprints: Mapping[str, str]) -> dict[str, str]:
        """Store these unless the store has some, and return the stored ones. So only one server is first."""
        with redis_errors():
            stored: dict[str, str] = self._redis.eval(_RECORD, 1, self._own.fingerprints, *chain(*fingerprints.items()))
        return stored

    def replace_fingerprint(self, name: str, fingerprint: str) -> None:
        """Store the fingerprint of one key, whatever it was before."""
        write_when_full(self._redis, "HSET", self._own.fingerprints, name, fingerprint)

    def forget_fingerprints(self) -> bool:
        """Let the store accept the keys of the next server. Returns whether it had fingerprints."""
        with redis_errors():
            return bool(self._redis.delete(self._own.fingerprints))

    def claim_name(self, name: str, directory_id: str) -> bool:
        """Give a name to the server of a data directory. Returns False if another one has it."""
        write_when_full(self._redis, "HSETNX", self._own.names, name, directory_id)
        with redis_errors():
            return self._redis.hget(self._own.names, name) == directory_id

    def release_name(self, name: str) -> None:
        """Let the next server on a machine with this name have it."""
        with redis_errors():
            self._redis.hdel(self._own.names, name)

    def end_term(self, scheduler: str) -> None:
        """End the term of the leading scheduler at once, if it has this name."""
        with redis_errors():
            self._redis.eval(ALLOW_WHEN_FULL + _END_TERM, 1, self._keys.election("scheduler"), scheduler)

    def brokers(self) -> str:
        """Return the brokers that are in use; '' before the first server has started."""
        with redis_errors():
            return str(self._redis.hget(self._own.brokers, "*") or "")

    def propose_brokers(self, server: str, brokers: str, servers: Sequence[str]) -> tuple[str, list[str]]:
        """Record the brokers of a starting server. They come into use when all `servers` have proposed them.

        Returns the brokers that are in use, and the servers for which this one must wait.
        """
        keys = [self._own.brokers, self._keys.epoch, self._keys.past_holds]
        with redis_errors():
            # `dts doctor --history` lets epochs start again with each hold, so a switch counts as one without length.
            seconds, micros = self._redis.time()
            hold = json.dumps(
                dict.fromkeys(("backupAt", "since", "resumedAt"), from_ms(seconds * 1000 + micros // 1000))
            )
            script = ALLOW_WHEN_FULL + _PROPOSE_BROKERS
            used, *others = self._redis.eval(script, len(keys), *keys, server, brokers, hold, *servers)
        return used, others

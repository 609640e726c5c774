"""ExpectedServers: each `dts server` that has started on a shared store, and so is missed when it is away."""

import json
from typing import NamedTuple

from common.redis_client.connect import redis_errors
from common.redis_client.when_full import ALLOW_WHEN_FULL, write_when_full
from common.store.tasks import TaskStore
from common.text.formatting import json_object
from stage5_ops.system.problems.keys import ProblemKeys

_ADD_IF_ALONE = """
-- KEYS  1 problems:servers
-- ARGV  1 the id of a data directory  2 its server
if redis.call('HLEN', KEYS[1]) > redis.call('HEXISTS', KEYS[1], ARGV[1]) then return 0 end
redis.call('HSET', KEYS[1], ARGV[1], ARGV[2])
return 1
"""


class ExpectedServer(NamedTuple):
    """A server has the name of its task-manager. `agent` is its own agent, or ''."""

    name: str
    agent: str
    url: str = ""
    """The address at which agents and clients reach this one server; '' if it is unknown."""
    private_address: str = ""
    """IP:PORT of its Valkey, if it is a member of a cluster."""
    archive_in: str = ""
    """Its data directory, if the archive is there. No other server can use the store then."""


class ExpectedServers:
    """Thread-safe; raises Unavailable. Repeating a call is safe."""

    def __init__(self, store: TaskStore) -> None:
        self._redis, self._key = store.redis, ProblemKeys(store.keys).servers
        self._forgotten = ProblemKeys(store.keys).forgotten

    def add(self, directory_id: str, server: ExpectedServer) -> None:
        """Record the server of a data directory. If its machine was renamed, the old name is no longer expected."""
        write_when_full(self._redis, "HSET", self._key, directory_id, json.dumps(server._asdict()))

    def add_if_alone(self, directory_id: str, server: ExpectedServer) -> bool:
        """Like `add`, but return False if another server is expected. Of two that start at once, one succeeds."""
        record = json.dumps(server._asdict())
        with redis_errors():
            return bool(self._redis.eval(ALLOW_WHEN_FULL + _ADD_IF_ALONE, 1, self._key, directory_id, record))

    def others(self, directory_id: str) -> list[ExpectedServer]:
        """Return the servers of all other data directories."""
        return [server for key, server in self._by_directory().items() if key != directory_id]

    def all(self) -> list[ExpectedServer]:
        """Return the servers, sorted by name."""
        return sorted(set(self._by_directory().values()))

    def at(self, private_address: str) -> tuple[str, ExpectedServer] | None:
        """Return the id of the data directory, and the server, of the member with this address."""
        return next((item for item in self._by_directory().items() if item[1].private_address == private_address), None)

    def forget(self, name: str) -> bool:
        """Stop expecting a server. Returns False if none has this name."""
        found = {directory_id: server for directory_id, server in self._by_directory().items() if server.name == name}
        with redis_errors():
            for directory_id, server in found.items():
                if server.private_address:
                    self._redis.hset(self._forgotten, directory_id, name)
                self._redis.hdel(self._key, directory_id)
        return bool(found)

    def forgotten(self) -> dict[str, str]:
        """Return the names of a cluster's former members, by the ids of their data directories."""
        with redis_errors():
            return {str(key): str(name) for key, name in self._redis.hgetall(self._forgotten).items()}

    def _by_directory(self) -> dict[str, ExpectedServer]:
        with redis_errors():
            stored = {str(key): json_object(text) for key, text in self._redis.hgetall(self._key).items()}
        return {
            key: ExpectedServer(fields.get("name", key), *(fields.get(name, "") for name in ExpectedServer._fields[1:]))
            for key, fields in stored.items()
        }

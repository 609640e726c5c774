"""How much memory the store uses, and how much it may use."""

import shutil
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple
from urllib.parse import unquote, urlsplit

from redis import Redis
from redis.exceptions import ResponseError

from common.redis_client.connect import redis_errors
from stage5_ops.base.container import Container
from stage5_ops.base.valkey import SOCKET

SERVER_BYTES = 200 * 2**20
"""About how much memory the other processes of a server take."""
CACHE_SHARE = 0.25
"""Above this share of its limit, the store keeps nothing that the archive has."""


class Memory(NamedTuple):
    """The memory of Redis in bytes; 0 if a value is not set or not known."""

    used: int = 0
    maxmemory: int = 0
    of_machine: int = 0
    of_container: int = 0
    """What the control groups of this server leave for its own store."""

    @property
    def limit(self) -> int:
        """The lowest of the three limits."""
        return min(filter(None, (self.maxmemory, self.of_container, self.of_machine)), default=0)


class StoreMemory:
    """Thread-safe; raises Unavailable."""

    def __init__(self, redis: Redis, url: str = "") -> None:
        """`url` is the store's address, which shows whether it is this server's own."""
        self._redis, self._directory = redis, _own_directory(url)

    def read(self) -> Memory:
        """Return how much memory Redis uses, and may use."""
        try:
            with redis_errors():
                info = self._redis.info("memory")
        except ResponseError:
            # INFO may be forbidden, or not supported by an imitation of Redis.
            return Memory()
        memory = Memory(*(info.get(name) or 0 for name in ("used_memory", "maxmemory", "total_system_memory")))
        if usable := Container().usable_memory() if self._directory else None:
            return memory._replace(of_container=max(usable - SERVER_BYTES, usable // 2))
        return memory

    def is_crowded(self, more: int = 0) -> bool:
        """Return whether archived data has to leave the store at once, or would have to with `more` bytes."""
        memory = self.read()
        limits = [memory.limit] if memory.limit else []
        if self._directory:
            # To shorten its journal, the store writes all its data into a new file.
            with suppress(OSError):
                limits.append(shutil.disk_usage(self._directory).free)
        return any(memory.used + more > CACHE_SHARE * limit for limit in limits)


def _own_directory(url: str) -> Path | None:
    """Return the folder of this server's own store; None for an external one."""
    parts = urlsplit(url)
    # The URL of a cluster names the folder in its fragment. Otherwise the socket is beside the data.
    if parts.fragment:
        return Path(unquote(parts.fragment))
    return Path(unquote(parts.path)).parent if parts.path.endswith(f"/{SOCKET}") else None

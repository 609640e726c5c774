"""Reads a Redis that gives no usable snapshot. That is consistent if nothing changes meanwhile."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from redis import Redis, exceptions
from redis.connection import AbstractConnection

from common.redis_client.connect import redis_errors
from stage5_ops.hosting.backup.errors import BackupError
from stage5_ops.hosting.backup.file import Progress

CHANGES = "rdb_changes_since_last_save"
COUNTERS = (CHANGES, "rdb_last_save_time", "rdb_saves", "run_id")
"""Fields of INFO. Each write changes the first; a save or a restart resets it, and changes another."""


def has_keys(redis: Redis) -> bool:
    """Return whether the client's database has any key. Raises Unavailable."""
    with redis_errors():
        return bool(redis.dbsize())


@contextmanager
def store_at_rest(redis: Redis, why: str, progress: Progress) -> Iterator[tuple[AbstractConnection, Progress]]:
    """Yield a connection for a RecordReader, and a `progress` that fails early. `why` says why there is no snapshot.

    Raises BackupError if anything on the server has changed by the end of the block, and Unavailable.
    """

    def counters() -> dict[str, Any]:
        with redis_errors():
            info = redis.info()
        return {name: info[name] for name in COUNTERS if name in info}

    def check(line: str) -> None:
        if CHANGES not in before or counters() != before:
            raise BackupError(f"{why}. Or stop everything that writes to this Redis, and run this command again")
        progress(line)

    before = counters()
    with redis_errors():
        connection: Any = redis.connection_pool.get_connection()
    try:
        connection.send_command("HELLO", 2)
        connection.read_response()
        yield connection, check
    except exceptions.RedisError:
        # Not around the block, where an OSError is about the file.
        with redis_errors():
            raise
    finally:
        connection.disconnect()
        redis.connection_pool.release(connection)
    check("finishing …")

"""Makes a snapshot of a Redis that refuses SYNC, as hosted ones do. Internal.

One script dumps all keys, so they are of one moment. Other clients wait meanwhile, which limits the size.
"""

from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from redis import Redis, exceptions

from common.transports.redis.client import redis_errors
from stage5_ops.hosting.backup.store.snapshot import SILENT_FOR, NoSnapshot

MAX_KEYS, MAX_BYTES = 100_000, 100_000_000
"""They keep the pause below the time limit of other clients' commands."""
KILL_AFTER = 4.0
"""Seconds after which a slow server is asked to end the script. It reacts at `busy-reply-threshold`, 5 s by default."""
COPIES = 2
"""The server holds the dumps in the script, and again in its answer."""
SCRIPT = """#!lua flags=no-writes
-- ARGV    1 the pattern of the keys
-- Returns {name, expiry time in ms or -1, DUMP, ...}
local found, seen, cursor = {}, {}, '0'
repeat
  local page = redis.call('SCAN', cursor, 'MATCH', ARGV[1], 'COUNT', 1000)
  for _, name in ipairs(page[2]) do
    local dump = not seen[name] and redis.call('DUMP', name)
    if dump then
      local n = #found
      seen[name], found[n + 1], found[n + 2], found[n + 3] = true, name, redis.call('PEXPIRETIME', name), dump
    end
  end
  cursor = page[1]
until cursor == '0'
return found
"""
_EXPIRY, _DATABASE, _END = b"\xfc", b"\xfe", b"\xff"
_OLDEST_FORMAT, _FIRST_OF_VALKEY = 10, 80


def dump_in_one_step(redis: Redis, pattern: str) -> Iterator[bytes]:
    """Yield an RDB file with the keys that match. Raises NoSnapshot and Unavailable."""
    with redis_errors():
        _check_size(redis)
        connection: Any = redis.connection_pool.get_connection()
        try:
            connection.send_command("EVAL", SCRIPT, 0, pattern)
            if not connection.can_read(KILL_AFTER):
                with suppress(exceptions.RedisError):
                    redis.script_kill()
                connection.can_read(SILENT_FOR)
            found = connection.read_response(disable_decoding=True)
        except exceptions.ResponseError as error:
            raise NoSnapshot(f"copying its keys in one step failed ({error})") from error
        finally:
            connection.disconnect()
            redis.connection_pool.release(connection)
    yield b"".join(_rdb_file(found, int(redis.connection_pool.connection_kwargs.get("db") or 0)))


def _check_size(redis: Redis) -> None:
    keys, memory = redis.dbsize(), redis.info("memory")
    used, limit = memory.get("used_memory", 0), memory.get("maxmemory", 0)
    if keys > MAX_KEYS or used > MAX_BYTES:
        raise NoSnapshot(
            f"it is too large to copy in one step: {keys:,} keys and {used / 1e6:,.0f} MB, "
            f"of at most {MAX_KEYS:,} and {MAX_BYTES / 1e6:,.0f} MB"
        )
    if 0 < limit < used * (1 + COPIES):
        raise NoSnapshot(f"a copy in one step needs a maxmemory of {used * (1 + COPIES) / 1e6:,.0f} MB")


def _rdb_file(found: list[Any], database: int) -> Iterator[bytes]:
    """A dump has the type (1 byte), the value as in an RDB file, the format's number (2) and a checksum (8)."""
    version = int.from_bytes(found[2][-10:-8], "little") if found else _OLDEST_FORMAT
    yield (b"VALKEY%03d" if version >= _FIRST_OF_VALKEY else b"REDIS%04d") % version
    yield _DATABASE + _number(database)
    for name, expiry, dump in zip(found[::3], found[1::3], found[2::3], strict=True):
        if expiry >= 0:
            yield _EXPIRY + expiry.to_bytes(8, "little")
        yield dump[:1] + _number(len(name)) + name + dump[1:-10]
    # Servers take a checksum of zero for none.
    yield _END + bytes(8)


def _number(number: int) -> bytes:
    return b"\x80" + number.to_bytes(4, "big")

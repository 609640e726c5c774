"""Makes a snapshot of a Redis that refuses SYNC, or whose own snapshot no server on this machine can read.

One script dumps all keys, so they are of one moment. Other clients wait meanwhile, which limits the size.
A key in a newer format is read with ordinary commands. That works with any version, but takes five times as long.
"""

import json
from collections.abc import Iterator
from contextlib import suppress
from typing import Any, NamedTuple

from redis import Redis, exceptions

from common.redis_client.binary import wheel_binary
from common.redis_client.connect import redis_errors
from stage5_ops.hosting.backup.store.records import Record
from stage5_ops.hosting.backup.store.snapshot import SILENT_FOR, NoSnapshot

MAX_KEYS, MAX_BYTES = 100_000, 100_000_000
"""They keep the pause below the time limit of other clients' commands."""
KILL_AFTER = 4.0
"""Seconds after which a slow server is asked to end the script. It reacts at `busy-reply-threshold`, 5 s by default."""
COPIES = 2
"""The server holds the dumps in the script, and again in its answer."""
SCRIPT = """#!lua flags=no-writes
-- ARGV    1 the pattern of the keys, 2 the highest RDB type that the caller can load
-- Returns {name, expiry time in ms or -1, 'dump' or the key's type, its DUMP or its value as JSON, ...}
local READ = {
  string = {'MGET'}, list = {'LRANGE', 0, -1}, set = {'SMEMBERS'}, hash = {'HGETALL'},
  zset = {'ZRANGE', 0, -1, 'WITHSCORES'}, stream = {'XRANGE', '-', '+'},
}
local newest_type = tonumber(ARGV[2])

local function read(name)
  local kind = redis.call('TYPE', name).ok
  local command = READ[kind]
  -- The key has expired, or has the type of a module, which dts never stores.
  if not command then return end
  local dump = redis.call('DUMP', name)
  if dump:byte(1) <= newest_type then return 'dump', dump end
  return kind, cjson.encode(redis.call(command[1], name, unpack(command, 2)))
end

local found, seen, cursor = {}, {}, '0'
repeat
  local page = redis.call('SCAN', cursor, 'MATCH', ARGV[1], 'COUNT', 1000)
  for _, name in ipairs(page[2]) do
    if not seen[name] then
      seen[name] = true
      local form, value = read(name)
      if form then
        local n = #found
        found[n + 1], found[n + 2], found[n + 3], found[n + 4] = name, redis.call('PEXPIRETIME', name), form, value
      end
    end
  end
  cursor = page[1]
until cursor == '0'
return found
"""
_HEADER, _EXPIRY, _DATABASE, _END = b"REDIS0010", b"\xfc", b"\xfe", b"\xff"
_NEWEST_TYPE_OF_7_0, _NEWEST_TYPE_OF_7_2 = 19, 21
"""All supported servers load the RDB types of Redis 7.0. The bundled Valkey also loads those of 7.2."""


class Dump(NamedTuple):
    """The keys of a Redis at one moment."""

    rdb: bytes
    records: list[Record]
    """The keys that are not in `rdb` because their format is too new. The names include the namespace."""


def dump_in_one_step(redis: Redis, pattern: str) -> Dump:
    """Return the keys that match. Raises NoSnapshot and Unavailable."""
    newest_type = _NEWEST_TYPE_OF_7_2 if wheel_binary() else _NEWEST_TYPE_OF_7_0
    with redis_errors():
        if problem := size_problem(redis):
            raise NoSnapshot(problem)
        connection: Any = redis.connection_pool.get_connection()
        try:
            connection.send_command("EVAL", SCRIPT, 0, pattern, newest_type)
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
    dumps, records = [], []
    for at in range(0, len(found), 4):
        name, expiry, form, value = found[at : at + 4]
        if form == b"dump":
            dumps.append((name, expiry, value))
        # Redis keeps a stream without entries, but a backup does not.
        elif items := json.loads(value.decode(errors="surrogateescape")):
            records.append(_record(name.decode(errors="surrogateescape"), form.decode(), expiry, items))
    database = int(redis.connection_pool.connection_kwargs.get("db") or 0)
    return Dump(b"".join(_rdb_file(dumps, database)), records)


def size_problem(redis: Redis) -> str:
    """Return why this Redis can't be copied in one step, or ''. Raises the errors of redis-py."""
    keys, memory = redis.dbsize(), redis.info("memory")
    used, limit = memory.get("used_memory", 0), memory.get("maxmemory", 0)
    if keys > MAX_KEYS or used > MAX_BYTES:
        return (
            f"it is too large to copy in one step: {keys:,} keys and {used / 1e6:,.0f} MB, "
            f"of at most {MAX_KEYS:,} and {MAX_BYTES / 1e6:,.0f} MB"
        )
    if 0 < limit < used * (1 + COPIES):
        return f"a copy in one step needs a maxmemory of {used * (1 + COPIES) / 1e6:,.0f} MB"
    return ""


def _record(name: str, kind: str, expiry: int, items: list[Any]) -> Record:
    if kind == "stream":
        items = [[entry_id, *fields] for entry_id, fields in items]
    elif kind == "zset":
        items[::2], items[1::2] = items[1::2], items[::2]
    return Record(name, kind, expiry, items)


def _rdb_file(dumps: list[tuple[bytes, int, bytes]], database: int) -> Iterator[bytes]:
    """A dump has the type (1 byte), the value as in an RDB file, the format's number (2) and a checksum (8)."""
    yield _HEADER + _DATABASE + _number(database)
    for name, expiry, dump in dumps:
        if expiry >= 0:
            yield _EXPIRY + expiry.to_bytes(8, "little")
        yield dump[:1] + _number(len(name)) + name + dump[1:-10]
    # Servers take a checksum of zero for none.
    yield _END + bytes(8)


def _number(number: int) -> bytes:
    return b"\x80" + number.to_bytes(4, "big")

"""Redis keys as lines of JSON, which don't depend on the server's own formats.

A line is `[name, type, expiry, items]`. The name has no namespace; the expiry is in ms since 1970, or -1. A large key
has several lines in a row. Bytes that are not UTF-8 are written as the surrogates U+DC80 to U+DCFF. The items:

    string  one part of the text          list  elements, from the left     set     members
    hash    field, value, ...             zset  score, member, ...          stream  [id, field, value, ...] each
"""

import json
from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

from redis.connection import AbstractConnection

from common.domain.output import as_bytes
from stage5_ops.hosting.backup.errors import BackupError

Command = Sequence[bytes | str | int]

ITEMS = 1000
"""The most items in a line. An even number, because some come in pairs."""
PART = 262_144
"""The most bytes of a string in a line."""
_READ: dict[str, Command] = {
    "string": ("GETRANGE", 0, PART - 1),
    "list": ("LRANGE", 0, -1),
    "set": ("SMEMBERS",),
    "hash": ("HGETALL",),
    "zset": ("ZRANGE", 0, -1, "WITHSCORES"),
    "stream": ("XRANGE", "-", "+", "COUNT", ITEMS),
}
_WRITE = {"string": "APPEND", "list": "RPUSH", "set": "SADD", "hash": "HSET", "zset": "ZADD"}


class Record(NamedTuple):
    """A key, or a part of it."""

    name: str
    type: str
    expiry: int
    items: list[Any]

    def line(self) -> bytes:
        """Return it as a line of the backup."""
        return json.dumps(self, separators=(",", ":")).encode() + b"\n"

    @classmethod
    def parse(cls, line: bytes) -> Record:
        """Read a line of the backup."""
        return cls(*json.loads(line))

    def commands(self, namespace: str) -> Iterator[Command]:
        """Yield the commands that add this part to its key."""
        key = as_bytes(namespace + self.name)
        if self.type == "stream":
            for entry in self.items:
                yield ["XADD", key, *map(as_bytes, entry)]
        else:
            yield (_WRITE[self.type], key, *map(as_bytes, self.items))
        if self.expiry >= 0:
            yield ("PEXPIREAT", key, self.expiry)


class RecordReader:
    """Reads keys that nobody changes. `connection` must use RESP2. Raises the errors of redis-py."""

    def __init__(self, connection: AbstractConnection, namespace: str) -> None:
        self._connection, self._namespace = connection, namespace

    def names(self, pattern: str) -> Iterator[list[str]]:
        """Yield the names of the keys that match, in batches."""
        cursor = b"0"
        while True:
            ((cursor, found),) = self.ask([("SCAN", cursor, "MATCH", as_bytes(pattern), "COUNT", 200)])
            yield _texts(found)
            if cursor == b"0":
                return

    def records(self, names: Sequence[str]) -> Iterator[Record]:
        """Yield the parts of these keys. Keys that have expired are left out. Raises BackupError."""
        facts = self.ask([(command, as_bytes(name)) for name in names for command in ("TYPE", "PEXPIRETIME")])
        found = zip(names, _texts(facts[::2]), facts[1::2], strict=True)
        keys = [(name, kind, expiry) for name, kind, expiry in found if kind != "none" and expiry != -2]
        for name, kind, _ in keys:
            if kind not in _READ:
                raise BackupError(f"the key {name} has the type {kind}, which dts never stores; rename or delete it")
        values = self.ask([(_READ[kind][0], as_bytes(name), *_READ[kind][1:]) for name, kind, _ in keys])
        for (name, kind, expiry), value in zip(keys, values, strict=True):
            for items in self._parts(as_bytes(name), kind, value):
                yield Record(name.removeprefix(self._namespace), kind, expiry, items)

    def ask(self, commands: Sequence[Command]) -> list[Any]:
        """Send commands in one round trip, and return their answers."""
        connection: Any = self._connection
        connection.send_packed_command(connection.pack_commands(commands))
        return [connection.read_response(disable_decoding=True) for _ in commands]

    def _parts(self, key: bytes, kind: str, value: Any) -> Iterator[list[Any]]:
        if kind == "string":
            yield _texts([value])
            at = PART
            while len(value) == PART:
                (value,) = self.ask([("GETRANGE", key, at, at + PART - 1)])
                yield _texts([value])
                at += PART
        elif kind == "stream":
            while value:
                yield [_texts([entry_id, *fields]) for entry_id, fields in value]
                (value,) = self.ask([("XRANGE", key, b"(" + value[-1][0], "+", "COUNT", ITEMS)])
        else:
            if kind == "zset":
                value[::2], value[1::2] = value[1::2], value[::2]
            for at in range(0, len(value), ITEMS):
                yield _texts(value[at : at + ITEMS])


def _texts(values: Sequence[bytes]) -> list[str]:
    return [value.decode(errors="surrogateescape") for value in values]

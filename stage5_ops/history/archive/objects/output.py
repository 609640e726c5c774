"""Stores and reads the output of an attempt: in the database if it is small, otherwise as an object."""

import hashlib
from dataclasses import dataclass, field
from functools import partial

from stage5_ops.history.archive.objects.blocks import BadBlocks, pack, unpack
from stage5_ops.history.archive.objects.errors import DamagedObject
from stage5_ops.history.archive.objects.store import ObjectStore

INLINE = 32 * 1024
"""Output that compresses to this size stays in the database, where a whole batch of tasks takes one commit.

An object for each small log would cost each task an fsync or a request.
"""


@dataclass(frozen=True, slots=True)
class StoredOutput:
    """What the database keeps about an attempt's output. It has `name` or `inline`, or neither if it is empty."""

    size: int = 0
    """In bytes, before compression."""
    name: str = ""
    inline: bytes = field(default=b"", repr=False)


def pack_output(prefix: str, attempt: int, data: bytes) -> tuple[StoredOutput, dict[str, bytes]]:
    """Compress output. Returns what goes into the row, and the objects to put before the row is written.

    `prefix` is the task's. The name depends on the content, so an older revision never overwrites a newer one.
    """
    if not data:
        return StoredOutput(), {}
    packed = pack(data)
    if len(packed) <= INLINE:
        return StoredOutput(len(data), inline=packed), {}
    name = f"{prefix}output-{attempt}-{hashlib.sha256(packed).hexdigest()[:32]}"
    return StoredOutput(len(data), name), {name: packed}


def read_output(objects: ObjectStore, stored: StoredOutput, start: int = 0, end: int | None = None) -> bytes:
    """Return the output's bytes [start:end], as a slice does. Raises MissingObject, DamagedObject or Unavailable."""
    start, end, _ = slice(start, end).indices(stored.size)
    if start >= end:
        return b""
    try:
        if stored.name:
            return unpack(partial(objects.get, stored.name), stored.size, start, end)
        return unpack(lambda begin, stop: stored.inline[begin:stop], stored.size, start, end)
    except BadBlocks as error:
        where = f"{stored.name} in {objects.place}" if stored.name else "in the database"
        raise DamagedObject(f"the archived output {where} is damaged: {error}; restore it from a backup") from None

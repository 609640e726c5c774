"""Repairs the end of Valkey's append-only file, which is a series of commands in the Redis protocol.

Valkey's own repair cuts the file at the first error, wherever that is, and keeps no copy. An unfinished write at the
end was never confirmed, so cutting it loses nothing. Damage further up needs a person's decision.
"""

import mmap
import re
import shutil
import time
from dataclasses import dataclass
from pathlib import Path

from stage5_ops.base.files import sync

BLOCK = 4096
"""The bytes that a disk writes at once. A power cut can destroy the whole last block."""
_COUNT, _LENGTH = re.compile(rb"\*([1-9]\d{0,9})\r\n"), re.compile(rb"\$(\d{1,10})\r\n")
_COMMAND = re.compile(rb"\r\n\*[1-9]\d*\r\n\$\d+\r\n[A-Za-z]+\r\n")


@dataclass(frozen=True, slots=True)
class Damage:
    """The unreadable part of a file, from byte `start` to its end."""

    file: Path
    start: int
    size: int
    at_end: bool
    """Whether only the last write or the last block is damaged."""


def find_damage(directory: Path) -> Damage | None:
    """Check the file to which the Valkey in `directory` appends. None if it is whole or missing."""
    files = directory.glob("appendonlydir/appendonly.aof.*.incr.aof")
    file = max(files, key=lambda one: int(one.name.split(".")[2]), default=None)
    if file is None or not (size := file.stat().st_size):
        return None
    with file.open("rb") as opened, mmap.mmap(opened.fileno(), 0, access=mmap.ACCESS_READ) as content:
        whole, failed = _scan(content)
        if whole == size:
            return None
        later = _COMMAND.search(content, failed)
        at_end = later is None or later.start() >= size - BLOCK
        # Valid commands in the last block count as the end only if the damage is next to them.
        return Damage(file, whole, size, at_end and (later is None or failed >= size - 2 * BLOCK))


def cut(damage: Damage, copies: Path) -> Path:
    """Copy the file into the directory `copies`, then cut off its damage. Returns the copy. Raises OSError."""
    copies.mkdir(0o700, exist_ok=True)
    copy = copies / f"{time.strftime('%Y%m%dT%H%M%SZ', time.gmtime())}-{damage.size}-{damage.file.name}"
    try:
        shutil.copy(damage.file, copy)
        sync(copy)
    except OSError:
        copy.unlink(missing_ok=True)
        raise
    sync(copies)
    with damage.file.open("r+b") as file:
        file.truncate(damage.start)
    sync(damage.file)
    return copy


def _scan(content: mmap.mmap) -> tuple[int, int]:
    """Return where the last whole transaction ends, and where reading failed."""
    position = whole = 0
    in_transaction = False
    while count := _COUNT.match(content, position):
        position = count.end()
        for number in range(int(count[1])):
            length = _LENGTH.match(content, position)
            if not length:
                return whole, position
            end = length.end() + int(length[1])
            if content[end : end + 2] != b"\r\n":
                return whole, position
            if number == 0 and (name := content[length.end() : end].upper()) in (b"MULTI", b"EXEC"):
                in_transaction = name == b"MULTI"
            position = end + 2
        if not in_transaction:
            whole = position
    return whole, position

"""Compresses bytes in blocks, so that any range can be read without the rest.

    magic (4 bytes) | for each block: its end (8), its CRC-32 (4) | CRC-32 of the size and all that (4) | blocks

Each block is BLOCK bytes before compression, and a zlib stream of its own. The reader knows the size from the task's
row, and thus the length of the index: a range takes one read for the index and one for its blocks.
"""

import struct
import zlib
from collections.abc import Callable

MAGIC = b"dts1"
BLOCK = 256 * 1024
LEVEL = 1
"""zlib's fastest level. The task-manager shares its cores with the tasks."""
_ENTRY, _SUM = struct.Struct(">QI"), struct.Struct(">I")

ReadRange = Callable[[int, int], bytes]
"""Returns the packed bytes [start:end]."""


class BadBlocks(Exception):
    """The bytes are not what `pack` returned."""


def pack(data: bytes) -> bytes:
    """Return the data in this format."""
    view = memoryview(data)
    blocks = [zlib.compress(view[start : start + BLOCK], LEVEL) for start in range(0, len(data), BLOCK)]
    index, end = bytearray(MAGIC), _index_length(len(data))
    for block in blocks:
        end += len(block)
        index += _ENTRY.pack(end, zlib.crc32(block))
    return b"".join([index, _index_sum(bytes(index), len(data)), *blocks])


def unpack(read: ReadRange, size: int, start: int, end: int) -> bytes:
    """Return [start:end] of data that had `size` bytes, with 0 <= start < end <= size. Raises BadBlocks."""
    entries = _read_index(read, size)
    bounds = [_index_length(size), *(block_end for block_end, _ in entries)]
    first, last = start // BLOCK, (end - 1) // BLOCK
    packed = memoryview(read(bounds[first], bounds[last + 1]))
    parts = []
    for number in range(first, last + 1):
        block = packed[bounds[number] - bounds[first] : bounds[number + 1] - bounds[first]]
        if zlib.crc32(block) != entries[number][1]:
            raise BadBlocks(f"block {number + 1} of {len(entries)} has a wrong checksum")
        parts.append(zlib.decompress(block)[max(start - number * BLOCK, 0) : end - number * BLOCK])
    return b"".join(parts)


def _read_index(read: ReadRange, size: int) -> list[tuple[int, int]]:
    length = _index_length(size)
    head = read(0, length)
    index, checksum = head[: -_SUM.size], head[-_SUM.size :]
    if len(head) != length or not index.startswith(MAGIC) or checksum != _index_sum(index, size):
        raise BadBlocks("its index has a wrong checksum")
    return list(_ENTRY.iter_unpack(index[len(MAGIC) :]))


def _index_length(size: int) -> int:
    return len(MAGIC) + _ENTRY.size * -(-size // BLOCK) + _SUM.size


def _index_sum(index: bytes, size: int) -> bytes:
    return _SUM.pack(zlib.crc32(size.to_bytes(8) + index))

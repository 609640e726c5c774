"""Output is compressed in blocks, with checksums."""

import os
import random
from dataclasses import replace
from pathlib import Path

import pytest

from stage5_ops.history.archive.objects import (
    DamagedObject,
    MissingObject,
    ObjectStore,
    StoredOutput,
    pack_output,
    read_output,
)
from stage5_ops.history.archive.objects.blocks import BLOCK, pack, unpack
from stage5_ops.history.archive.objects.folder import FolderStore

pytestmark = pytest.mark.long


def stored(objects: ObjectStore, data: bytes) -> StoredOutput:
    output, to_put = pack_output("t/", 1, data)
    objects.put_many(to_put)
    return output


@pytest.mark.parametrize("size", [0, 1, BLOCK, 2 * BLOCK + 1])
def test_any_range_reads_like_a_slice(objects: ObjectStore, size: int) -> None:
    data = random.Random(size).randbytes(size)
    output = stored(objects, data)
    for start in (0, -5, BLOCK - 1, BLOCK, size):
        for end in (None, 1, BLOCK, BLOCK + 1, size + 9):
            assert read_output(objects, output, start, end) == data[start:end]


def test_small_output_needs_no_object() -> None:
    output, to_put = pack_output("t/", 1, os.urandom(20_000))
    assert (output.name, to_put) == ("", {})
    assert len(pack_output("t/", 1, b"the same line\n" * 10_000)[0].inline) < 2000


def test_late_output_does_not_overwrite_the_object_of_an_earlier_row(objects: ObjectStore) -> None:
    data = os.urandom(50_000)
    newer, older = stored(objects, data + b"late"), stored(objects, data)
    assert (read_output(objects, newer), read_output(objects, older)) == (data + b"late", data)
    assert stored(objects, data) == older


def test_the_end_of_64_mib_is_read_without_the_rest() -> None:
    data = b"a line of the usual length, 32b\n" * 2**21
    packed, asked = pack(data), []

    def read(start: int, end: int) -> bytes:
        asked.append(end - start)
        return packed[start:end]

    assert unpack(read, len(data), len(data) - 1000, len(data)) == data[-1000:]
    assert len(asked) == 2
    assert sum(asked) < len(packed) / 50


def test_every_changed_or_missing_byte_is_noticed(tmp_path: Path) -> None:
    objects, (good, _) = FolderStore(tmp_path), pack_output("t/", 1, b"some output\n")
    cut = [good.inline[:at] for at in range(len(good.inline))]
    changed = [head + bytes([good.inline[len(head)] ^ 1]) + good.inline[len(head) + 1 :] for head in cut]
    for bad in (*(replace(good, inline=inline) for inline in (*cut, *changed)), replace(good, size=good.size + 1)):
        with pytest.raises(DamagedObject, match="in the database is damaged"):
            read_output(objects, bad)


def test_a_damaged_block_is_reported_and_the_others_stay_readable(objects: ObjectStore) -> None:
    data = os.urandom(2 * BLOCK)
    output = stored(objects, data)
    objects.put(output.name, objects.get(output.name)[:-1])
    assert read_output(objects, output, 0, BLOCK) == data[:BLOCK]
    with pytest.raises(DamagedObject, match=f"{output.name} in .* block 2 of 2 .* backup"):
        read_output(objects, output)
    objects.delete([output.name])
    with pytest.raises(MissingObject):
        read_output(objects, output)


def test_output_in_the_first_format_stays_readable(tmp_path: Path) -> None:
    written = bytes.fromhex("647473310000000000000022e9e0f9b09ecfeadd7801cb48cdc9c9e70200084b021f")
    assert read_output(FolderStore(tmp_path), StoredOutput(6, inline=written)) == b"hello\n"

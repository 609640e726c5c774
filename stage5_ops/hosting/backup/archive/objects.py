"""The archive's objects as one tar stream. A member of the ZIP file for each would need memory for each."""

import tarfile
import tempfile
from collections.abc import Iterable, Iterator
from functools import partial
from itertools import chain
from pathlib import Path
from typing import IO, Any

from stage5_ops.history.archive.objects import MissingObject, ObjectInfo, ObjectStore
from stage5_ops.history.archive.objects.names import LASTING, is_name
from stage5_ops.hosting.backup.errors import BadBackup
from stage5_ops.hosting.backup.file import BLOCK

BATCH, BATCH_BYTES = 64, 16 * BLOCK
"""Small objects are restored in parallel: so many, or so much, at once."""


def write_objects(objects: ObjectStore, out: IO[bytes], folder: Path) -> Iterator[ObjectInfo]:
    """Copy all objects, and yield each. Those that are deleted meanwhile are left out. Large ones pass `folder`."""
    with tarfile.open(fileobj=out, mode="w|", bufsize=65_536) as tar:
        for found in chain.from_iterable(map(objects.list, LASTING)):
            # The header needs the size, and an object can be replaced after it was listed.
            with tempfile.SpooledTemporaryFile(BATCH_BYTES, dir=str(folder)) as copy:
                try:
                    for chunk in objects.stream(found.name):
                        copy.write(chunk)
                except MissingObject:
                    continue
                header = tarfile.TarInfo(found.name)
                header.size, header.mtime, header.mode = copy.tell(), int(found.modified), 0o600
                copy.seek(0)
                tar.addfile(header, copy)
            _forget_members(tar)
            yield ObjectInfo(found.name, header.size, found.modified)


def read_objects(source: IO[bytes], objects: ObjectStore) -> Iterator[int]:
    """Put all objects into the store, and yield the size of each. Raises BadBackup and Unavailable."""
    streams = ((header.name, header.size, iter(partial(file.read, BLOCK), b"")) for header, file in _members(source))
    return put_objects(streams, objects)


def put_objects(streams: Iterable[tuple[str, int, Iterable[bytes]]], objects: ObjectStore) -> Iterator[int]:
    """Store objects that are given as name, size and content, and yield the size of each. Raises Unavailable."""
    batch: dict[str, bytes] = {}
    for name, size, chunks in streams:
        if size > BATCH_BYTES:
            objects.put_stream(name, chunks)
        else:
            batch[name] = b"".join(chunks)
        if len(batch) >= BATCH or sum(map(len, batch.values())) >= BATCH_BYTES:
            objects.put_many(batch)
            batch = {}
        yield size
    objects.put_many(batch)


def check_objects(source: IO[bytes]) -> None:
    """Read all objects. Raises BadBackup, and the errors of tarfile."""
    for _, content in _members(source):
        while content.read(BLOCK):
            pass


def _members(source: IO[bytes]) -> Iterator[tuple[tarfile.TarInfo, IO[bytes]]]:
    with tarfile.open(fileobj=source, mode="r|") as tar:
        while header := tar.next():
            content = tar.extractfile(header) if header.isreg() and is_name(header.name) else None
            if content is None:
                raise BadBackup("the backup's archive has a file that dts did not write. Use another backup")
            yield header, content
            _forget_members(tar)


def _forget_members(tar: Any) -> None:
    """Also as a stream, tarfile keeps every header in memory."""
    tar.members.clear()

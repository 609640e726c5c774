"""An object store in a folder: each object is a file that only its owner can read."""

import errno
import os
import shutil
import stat
import tempfile
import time
from collections.abc import Iterable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import BinaryIO

from common.domain.errors import Unready
from stage5_ops.base.files import sync
from stage5_ops.history.archive.objects.errors import MissingFolder, MissingObject
from stage5_ops.history.archive.objects.names import checked_name, checked_prefix, is_name
from stage5_ops.history.archive.objects.probe import probe
from stage5_ops.history.archive.objects.store import CHUNK, ObjectInfo

INCOMING = ".incoming"
"""The folder of files that are still being written. No object can have this name."""
ABANDONED = 3600.0
"""After this many seconds without a write, such a file belongs to a process that was killed."""
SPARE_SHARE, SPARE_BYTES = 0.05, 2**30
"""Artifacts leave the smaller of these free. The problem disk-full begins at twice as much."""
WRITERS = 8
"""How many files `put_many` writes at once. A file system commits their fsyncs together."""


class FolderStore:
    """See ObjectStore. Several processes may share the folder. It is created by the first write."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder.absolute()
        self.place = str(self.folder)
        self._next_sweep = 0.0

    def put(self, name: str, data: bytes) -> None:
        self.put_stream(name, [data])

    def put_many(self, objects: Mapping[str, bytes]) -> None:
        with ThreadPoolExecutor(WRITERS, "archive-put") as pool:
            for _ in pool.map(self.put, objects, objects.values()):
                pass

    def put_stream(self, name: str, chunks: Iterable[bytes]) -> int:
        target, size = self._path(name), 0
        with self._incoming() as (file, path):
            # An OSError from `chunks`, like a broken connection, is not an error of the folder.
            for chunk in chunks:
                with self._errors():
                    size += file.write(chunk)
            with self._errors():
                file.flush()
                os.fsync(file.fileno())
                self._publish(path, target)
        return size

    def get(self, name: str, start: int = 0, end: int | None = None) -> bytes:
        with self._errors(), self._open(name) as file:
            size = os.fstat(file.fileno()).st_size
            file.seek(min(start, size))
            return file.read(max((size if end is None else min(end, size)) - start, 0))

    def stream(self, name: str) -> Iterator[bytes]:
        def chunks() -> Iterator[bytes]:
            with self._errors(), self._open(name) as file:
                yield b""
                while chunk := file.read(CHUNK):
                    yield chunk

        started = chunks()
        # Opens the file now. A generator that has started also closes it if nobody reads on.
        next(started)
        return started

    def size(self, name: str) -> int:
        with self._errors(), self._open(name) as file:
            return os.fstat(file.fileno()).st_size

    def delete(self, names: Iterable[str]) -> None:
        for path in [self._path(name) for name in names]:
            with self._errors():
                path.unlink(missing_ok=True)
            # Each task has a folder. Those above it are few, and stay.
            if path.parent != self.folder:
                with suppress(OSError):
                    path.parent.rmdir()

    def delete_prefix(self, prefix: str) -> None:
        checked_name(checked_prefix(prefix)[:-1])
        self.delete(found.name for found in self.list(prefix))

    def list(self, prefix: str = "") -> Iterator[ObjectInfo]:
        with self._errors():
            try:
                with os.scandir(self.folder / checked_prefix(prefix)) as scan:
                    entries = [entry for entry in scan if is_name(prefix + entry.name)]
            except FileNotFoundError:
                return
            for entry in entries:
                if entry.is_dir(follow_symlinks=False):
                    yield from self.list(f"{prefix}{entry.name}/")
                elif entry.is_file(follow_symlinks=False):
                    with suppress(FileNotFoundError):
                        status = entry.stat()
                        yield ObjectInfo(prefix + entry.name, status.st_size, status.st_mtime)

    def check(self) -> None:
        probe(self)

    def check_room_for_artifacts(self, size: int) -> None:
        """Raise Unready if so many bytes would leave too little room for the store and the database."""
        with self._errors():
            _make_folders(self.folder)
            total, _, free = shutil.disk_usage(self.folder)
        if free - size < min(total * SPARE_SHARE, SPARE_BYTES):
            raise Unready(
                f"the disk of the archive's folder {self.place} is nearly full, so artifacts wait at their agents; "
                "free some space, or lower DTS_ARCHIVE_RETENTION"
            )

    def close(self) -> None:
        """Nothing stays open between calls."""

    def _path(self, name: str) -> Path:
        return self.folder / checked_name(name)

    def _open(self, name: str) -> BinaryIO:
        try:
            return os.fdopen(os.open(self._path(name), os.O_RDONLY | os.O_NOFOLLOW), "rb")
        except FileNotFoundError:
            missing = MissingObject if any(self.folder.glob("*")) else MissingFolder
            raise missing.named(name, self.place) from None

    @contextmanager
    def _incoming(self) -> Iterator[tuple[BinaryIO, Path]]:
        """Yield a new file with mode 0600, and delete it afterwards unless it was moved."""
        with self._errors():
            _make_folders(self.folder / INCOMING)
            self._sweep()
            descriptor, path = tempfile.mkstemp(dir=self.folder / INCOMING)
        file = os.fdopen(descriptor, "wb")
        try:
            yield file, Path(path)
        finally:
            # On a full disk, closing fails like the write before it.
            with suppress(OSError):
                file.close()
            with suppress(OSError):
                Path(path).unlink()

    def _publish(self, written: Path, target: Path) -> None:
        while True:
            try:
                _make_folders(target.parent)
                written.replace(target)
                break
            except FileNotFoundError:
                # A deletion may have removed the empty folder just now.
                if not written.exists():
                    raise
        # All levels, because another writer may have created one and not synced it yet.
        for folder in target.relative_to(self.folder).parents:
            with suppress(FileNotFoundError):
                sync(self.folder / folder)

    def _sweep(self) -> None:
        """Delete what killed processes left, at most once an hour."""
        if time.monotonic() < self._next_sweep:
            return
        self._next_sweep = time.monotonic() + ABANDONED
        for path in (self.folder / INCOMING).iterdir():
            with suppress(OSError):
                if path.stat().st_mtime < time.time() - ABANDONED:
                    path.unlink()

    @contextmanager
    def _errors(self) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            if error.errno in (errno.ENOSPC, errno.EDQUOT):
                raise Unready(
                    f"the disk of the archive's folder {self.place} is full; free some space, "
                    "or lower DTS_ARCHIVE_RETENTION"
                ) from error
            raise Unready(
                f"can't use the archive's folder {self.place}: {error.strerror}; check DTS_ARCHIVE_FILES, and that "
                "the task-manager's user may write there"
            ) from error


def _make_folders(folder: Path) -> None:
    """Like mkdir -p, but every new level has mode 0700 and is durable."""
    if not folder.is_dir():
        _make_folders(folder.parent)
        try:
            folder.mkdir(0o700)
        except FileExistsError:
            # A single look, because a deletion may remove the folder at any time. Then the caller tries again.
            if not stat.S_ISDIR(folder.lstat().st_mode):
                raise NotADirectoryError(errno.ENOTDIR, f"{folder} is not a directory") from None
        sync(folder.parent)

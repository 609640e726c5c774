"""Internal. ArtifactSpool: keeps the files of attempts on the agent's disk until the server has them.

An attempt has one file in `<spool>/<boot>/`: its stream, its list as JSON, and the length of the stream in 8 bytes. A
boot locks its folder, and takes over the files in folders that are not locked.
"""

import errno
import os
import threading
import uuid
from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from common.executors.directory import lock_directory
from stage5_ops.artifacts.protocol import PIECE, ListRequest

UNFINISHED = ".new"
SPARE = 16 * 1_048_576
"""How many bytes of the disk are left for the lists, and for the results of tasks."""


class DamagedSpoolError(Exception):
    """A file in the spool is not as it was written, as after a power cut."""


class ArtifactSpool:
    """Thread-safe; raises OSError. It creates nothing on disk before the first file."""

    def __init__(self, parent: Path, boot: str, largest: int) -> None:
        self._parent, self._own, self._largest = parent, parent / boot, largest
        self._lock = threading.Lock()
        self._handle: int | None = None
        self._sizes: dict[Path, int] = {}
        self.waiting: deque[Path] = deque()
        """The finished files. Only the uploader takes from it."""
        self.added = threading.Event()
        """Set when an attempt adds its file to `waiting`."""

    @contextmanager
    def writing(self) -> Iterator["SpoolWriter"]:
        """Yield a writer for one attempt. Its file is deleted unless `finish` is called."""
        path = self._folder() / uuid.uuid4().hex
        unfinished = path.with_suffix(UNFINISHED)
        writer = SpoolWriter(self, path, os.open(unfinished, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600))
        try:
            yield writer
            if writer.finished:
                unfinished.rename(path)
                self.waiting.append(path)
                self.added.set()
        finally:
            os.close(writer.handle)
            if os.path.lexists(unfinished):
                unfinished.unlink()
                self.remove(path)

    def reserve(self, path: Path, size: int) -> None:
        """Count a file with this size. Raises OSError if it has grown, and the spool has no room for that."""
        with self._lock:
            more = size - self._sizes.get(path, 0)
            if more > 0:
                disk = os.statvfs(self._own)
                free = disk.f_bavail * disk.f_frsize - SPARE if disk.f_blocks else more
                if more > min(free, self._largest - sum(self._sizes.values())):
                    raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
            self._sizes[path] = size

    def remove(self, path: Path) -> None:
        """Delete the file of an attempt."""
        with self._lock:
            self._sizes.pop(path, None)
        path.unlink(missing_ok=True)

    def adopt(self) -> None:
        """Take over what earlier boots have left."""
        with suppress(FileNotFoundError):
            for folder in [one for one in self._parent.iterdir() if one != self._own]:
                with suppress(BlockingIOError, FileNotFoundError, NotADirectoryError):
                    self._adopt(folder)

    def close(self) -> None:
        """Leave the remaining files to the next boot."""
        with self._lock:
            if self._handle is not None:
                with suppress(OSError):
                    self._own.rmdir()
                os.close(self._handle)
                self._handle = None

    def _adopt(self, folder: Path) -> None:
        handle = lock_directory(folder)
        try:
            for old in list(folder.iterdir()):
                if old.suffix == UNFINISHED:
                    old.unlink()
                    continue
                path = old.rename(self._folder() / old.name)
                with self._lock:
                    self._sizes[path] = path.stat().st_size
                self.waiting.append(path)
            folder.rmdir()
        finally:
            os.close(handle)

    def _folder(self) -> Path:
        with self._lock:
            if self._handle is not None and not os.fstat(self._handle).st_nlink:
                os.close(self._handle)
                self._handle = None
            if self._handle is None:
                self._own.mkdir(0o700, parents=True, exist_ok=True)
                self._handle = lock_directory(self._own)
        return self._own


class SpoolWriter:
    """Writes the file of one attempt. Raises OSError."""

    def __init__(self, spool: ArtifactSpool, path: Path, handle: int) -> None:
        self._spool, self._path, self.handle = spool, path, handle
        self.size, self.finished = 0, False

    def reserve(self, more: int) -> None:
        """Check that so many further bytes fit."""
        self._spool.reserve(self._path, self.size + more)

    def write(self, data: bytes) -> None:
        """Append to the stream."""
        rest = memoryview(data)
        while rest:
            written = os.pwrite(self.handle, rest, self.size)
            self.size, rest = self.size + written, rest[written:]

    def truncate(self, size: int) -> None:
        """Take back all after the first `size` bytes."""
        self.size = size
        os.ftruncate(self.handle, size)
        self._spool.reserve(self._path, size)

    def finish(self, listed: ListRequest) -> None:
        """Add the list. There is no fsync, so that the result need not wait; the uploader does that."""
        self.write(listed.encode() + self.size.to_bytes(8))
        self.finished = True


def read_list(path: Path) -> ListRequest:
    """Return the list of a spooled attempt, and make its file durable. Raises OSError, DamagedSpoolError."""
    with path.open("rb") as file:
        os.fsync(file.fileno())
        end = file.seek(max(0, file.seek(0, os.SEEK_END) - 8))
        size = int.from_bytes(file.read(8))
        if not end - 4 * PIECE < size < end:
            raise DamagedSpoolError("it does not end with a list of files")
        file.seek(size)
        try:
            return ListRequest.model_validate_json(file.read(end - size))
        except ValueError:
            raise DamagedSpoolError("its list of files can't be read") from None


def read_piece(path: Path, offset: int, size: int) -> bytes:
    """Return the piece at `offset` of a stream that has `size` bytes. Raises OSError."""
    with path.open("rb") as file:
        return os.pread(file.fileno(), max(0, min(PIECE, size - offset)), offset)

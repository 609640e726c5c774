"""ArtifactSpool: keeps the files of attempts on the agent's disk until the server has them.

An attempt has one file in `<spool>/<boot>/`: its stream, its list as JSON, and the length of the stream in 8 bytes. A
boot locks its folder, and takes over the files in folders that are not locked.

A large file that was moved is beside it, as `<name>.<offset>`. The stream has a hole there, and a second line of JSON
after the list has the offsets and sizes of these holes.
"""

import errno
import json
import os
import threading
import uuid
from collections import deque
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path

from common.executors.directory import lock_directory
from stage5_ops.base.agent_api.artifact_protocol import PIECE, ListRequest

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
    def writing(self) -> Iterator[SpoolWriter]:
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
                self.remove(path)
                unfinished.unlink()

    def reserve(self, path: Path, size: int, *, on_disk: bool = False) -> None:
        """Count a file with this size. Raises OSError if it has grown, and the spool has no room for that.

        `on_disk`: the new bytes need no free space.
        """
        with self._lock:
            more = size - self._sizes.get(path, 0)
            if more > 0:
                disk = os.statvfs(self._own)
                free = disk.f_bavail * disk.f_frsize - SPARE if disk.f_blocks and not on_disk else more
                if more > min(free, self._largest - sum(self._sizes.values())):
                    raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
            self._sizes[path] = size

    def remove(self, path: Path) -> None:
        """Delete the files of an attempt."""
        with self._lock:
            self._sizes.pop(path, None)
        _delete(path)

    def adopt(self) -> None:
        """Take over what earlier boots have left."""
        with suppress(FileNotFoundError):
            for folder in [directory for directory in self._parent.iterdir() if directory != self._own]:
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
            for old in list(folder.glob(f"*{UNFINISHED}")):
                _delete(old)
            # Moved files first, so that an attempt is complete when it waits.
            for old in sorted(folder.iterdir(), key=lambda file: not file.suffix):
                path = old.rename(self._folder() / old.name)
                if path.suffix:
                    continue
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
        self._moved: dict[int, int] = {}

    def reserve(self, more: int) -> None:
        """Check that so many further bytes fit."""
        self._spool.reserve(self._path, self.size + more)

    def write(self, data: bytes) -> None:
        """Append to the stream."""
        rest = memoryview(data)
        while rest:
            written = os.pwrite(self.handle, rest, self.size)
            self.size, rest = self.size + written, rest[written:]

    def take(self, handle: int, size: int) -> bool:
        """Append an open file without copying it. Returns False if that is impossible, as on another file system."""
        folder = os.open(self._path.parent, os.O_RDONLY | os.O_DIRECTORY)
        try:
            self._spool.reserve(self._path, self.size + size, on_disk=True)
            # By its descriptor, because its name may be that of another file by now.
            os.link(f"/proc/self/fd/{handle}", _moved_file(self._path, self.size).name, dst_dir_fd=folder)
        except OSError:
            self._spool.reserve(self._path, self.size)
            return False
        finally:
            os.close(folder)
        self._moved[self.size] = size
        self.size += size
        return True

    def truncate(self, size: int) -> None:
        """Take back the last file, which begins after `size` bytes."""
        self.size = size
        if self._moved.pop(size, None):
            _moved_file(self._path, size).unlink()
        os.ftruncate(self.handle, size)
        self._spool.reserve(self._path, size)

    def finish(self, listed: ListRequest) -> None:
        """Add the list. There is no fsync, so that the result need not wait; the uploader does that."""
        holes = f"\n{json.dumps(list(self._moved.items()))}".encode() if self._moved else b""
        self.write(listed.encode() + holes + self.size.to_bytes(8))
        self.finished = True


def read_list(path: Path) -> tuple[ListRequest, dict[int, int]]:
    """Return the list of a spooled attempt, and the sizes of its moved files by their offsets.

    Makes its files durable. Raises OSError, DamagedSpoolError.
    """
    with path.open("rb") as file:
        os.fsync(file.fileno())
        end = file.seek(max(0, file.seek(0, os.SEEK_END) - 8))
        size = int.from_bytes(file.read(8))
        if not end - 4 * PIECE < size < end:
            raise DamagedSpoolError("it does not end with a list of files")
        file.seek(size)
        text, _, holes = file.read(end - size).partition(b"\n")
    try:
        listed, moved = ListRequest.model_validate_json(text), dict(json.loads(holes or b"[]"))
    except ValueError, TypeError:
        raise DamagedSpoolError("its list of files can't be read") from None
    for start in moved:
        with _moved_file(path, start).open("rb") as file:
            os.fsync(file.fileno())
    return listed, moved


def read_piece(path: Path, offset: int, size: int, moved: Mapping[int, int]) -> bytes:
    """Return the piece at `offset` of a stream that has `size` bytes. Raises OSError, DamagedSpoolError."""
    piece = bytearray(_read(path, offset, max(0, min(PIECE, size - offset))))
    for start, length in moved.items():
        first, end = max(start, offset), min(start + length, offset + len(piece))
        if first < end:
            piece[first - offset : end - offset] = _read(_moved_file(path, start), first - start, end - first)
    return bytes(piece)


def _read(path: Path, offset: int, size: int) -> bytes:
    with path.open("rb") as file:
        data = os.pread(file.fileno(), size, offset)
    if len(data) < size:
        raise DamagedSpoolError("a file has become shorter")
    return data


def _moved_file(path: Path, offset: int) -> Path:
    return path.with_suffix(f".{offset}")


def _delete(path: Path) -> None:
    """Delete the file of an attempt after its moved files, which nothing would find without it."""
    for file in [*path.parent.glob(f"{path.stem}.[0-9]*"), path]:
        file.unlink(missing_ok=True)

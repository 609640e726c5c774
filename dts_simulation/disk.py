"""Files in memory. They replace the parts of `pathlib`, `os` and `fcntl` that the agent's spool uses.

When a process dies, its files remain and its locks are released.
"""

import os
from collections.abc import Callable, Iterator
from typing import Any, Self

from dts_simulation.threads import process


class File:
    """The content of a file, and the open file that has locked it."""

    def __init__(self) -> None:
        self.data = b""
        self.locked_by: object = None


class Disk:
    """All files of a machine, by path."""

    def __init__(self) -> None:
        self.files: dict[str, File] = {}

    def at(self, path: str) -> DiskPath:
        return DiskPath(self, path)


class DiskPath:
    """Replaces pathlib.Path."""

    def __init__(self, disk: Disk, path: str) -> None:
        self.disk, self.path = disk, path

    def __truediv__(self, name: str) -> DiskPath:
        return DiskPath(self.disk, f"{self.path}/{name}")

    def __eq__(self, other: object) -> bool:
        return isinstance(other, DiskPath) and other.path == self.path

    def __lt__(self, other: DiskPath) -> bool:
        return self.path < other.path

    def __hash__(self) -> int:
        return hash(self.path)

    def __str__(self) -> str:
        return self.path

    def mkdir(self, *_: object, **__: object) -> None:
        """Do nothing: a directory exists as soon as there is a file in it."""

    def iterdir(self) -> Iterator[DiskPath]:
        start = f"{self.path}/"
        return iter([DiskPath(self.disk, path) for path in self.disk.files if path.startswith(start)])

    def unlink(self, missing_ok: bool = False) -> None:
        self.disk.files.pop(self.path, None)

    def open(self, _: str = "rb") -> OpenFile:
        return OpenFile(self.disk.files[self.path])


class OpenFile:
    """An open file. It can be locked with `fcntl.flock`, and read line by line."""

    def __init__(self, file: File) -> None:
        self.file = file
        process().at_end.append(self.close)

    def close(self) -> None:
        if self.file.locked_by is self:
            self.file.locked_by = None

    def __iter__(self) -> Iterator[bytes]:
        return iter(self.file.data.splitlines(keepends=True))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class FakeOs:
    """Replaces the module `os`: its functions for files work on a simulated disk, the others are the real ones."""

    def __init__(self, entropy: Callable[[int], bytes]) -> None:
        self.urandom = entropy

    def __getattr__(self, name: str) -> Any:
        return getattr(os, name)

    def open(self, path: DiskPath, *_: int) -> OpenFile:
        return OpenFile(path.disk.files.setdefault(path.path, File()))

    def write(self, opened: OpenFile, data: bytes) -> int:
        # The runner catches the exception that kills its thread, and would store that as the result of its task.
        if not process().dead:
            opened.file.data += data
        return len(data)

    def ftruncate(self, opened: OpenFile, size: int) -> None:
        opened.file.data = opened.file.data[:size]

    def close(self, opened: OpenFile) -> None:
        opened.close()

    def getpid(self) -> int:
        return 1


class FakeFcntl:
    """Replaces the module `fcntl`."""

    LOCK_EX, LOCK_NB = 2, 4

    def flock(self, opened: OpenFile, _: int) -> None:
        if opened.file.locked_by not in (None, opened):
            raise BlockingIOError
        opened.file.locked_by = opened

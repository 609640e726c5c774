"""Internal. DirectoryPool: an empty directory for each attempt, for files that few attempts write."""

import os
import tempfile
import time
from collections import defaultdict
from pathlib import Path
from typing import NamedTuple

from common.executors.directory import FREE_PREFIX, remove_directory

Owner = tuple[int, int]
"""The ids of a user and a group."""


class Directory(NamedTuple):
    """A directory, and how it looked when it was new."""

    path: str
    owner: Owner | None
    initial_fingerprint: tuple[int, ...]

    def is_unchanged(self) -> bool:
        """Return whether nothing was put into it, and nothing about it was changed."""
        return _appearance(self.path) == self.initial_fingerprint

    def remove(self) -> None:
        """Delete it, or the link or file that a task has put in its place."""
        try:
            os.unlink(self.path)  # noqa: PTH108
        except OSError:
            remove_directory(self.path)


class DirectoryPool:
    """Most tasks leave no files. Their directory goes to the next task of the same user, which costs two `lstat`.

    Thread-safe.
    """

    def __init__(self, work_dir: Path, name: str) -> None:
        self._prefix = f"{FREE_PREFIX}{name}."
        self._work_dir = work_dir.absolute()
        self._free: defaultdict[Owner | None, list[Directory]] = defaultdict(list)

    def acquire(self, owner: Owner | None) -> Directory:
        """Return an empty directory that only this user can enter; None is the agent's. Raises OSError."""
        while True:
            try:
                directory = self._free[owner].pop()
            except IndexError:
                return self._make(owner)
            if directory.is_unchanged():
                return directory
            directory.remove()

    def release(self, directory: Directory) -> None:
        """Keep an untouched directory. Call it only if no process of its attempt is left."""
        self._free[directory.owner].append(directory)

    def _make(self, owner: Owner | None) -> Directory:
        self._work_dir.mkdir(0o700, parents=True, exist_ok=True)
        path = tempfile.mkdtemp(prefix=self._prefix, dir=self._work_dir)
        # The clock of file systems is coarse. With an earlier time, even an immediate change is visible.
        earlier = time.time_ns() - 10**10
        os.utime(path, ns=(earlier, earlier))
        if owner:
            os.lchown(path, *owner)
        return Directory(path, owner, _appearance(path))


def _appearance(path: str) -> tuple[int, ...]:
    try:
        seen = os.lstat(path)
    except OSError:
        return ()
    return seen.st_ino, seen.st_mode, seen.st_uid, seen.st_gid, seen.st_mtime_ns, seen.st_ctime_ns

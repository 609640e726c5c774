"""DirectoryPool: an empty directory for each attempt, for files that few attempts write."""

import os
import tempfile
import time
from collections import defaultdict
from pathlib import Path
from typing import NamedTuple

from common.executors.directory import FREE_PREFIX, remove_directory

Owner = tuple[int, int]
"""The ids of a user and a group."""
_BACKDATE_NANOSECONDS = 10 * 10**9


class Directory(NamedTuple):
    """A directory of a DirectoryPool."""

    path: str
    owner: Owner | None
    initial_fingerprint: tuple[int, ...]

    def is_unchanged(self) -> bool:
        """Return whether nothing was put into it, and nothing about it was changed."""
        return _fingerprint(self.path) == self.initial_fingerprint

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
        self._free_by_owner: defaultdict[Owner | None, list[Directory]] = defaultdict(list)

    def acquire(self, owner: Owner | None) -> Directory:
        """Return an empty directory that only `owner` can enter; None means the agent's user. Raises OSError."""
        while True:
            try:
                directory = self._free_by_owner[owner].pop()
            except IndexError:
                return self._create(owner)
            if directory.is_unchanged():
                return directory
            directory.remove()

    def release(self, directory: Directory) -> None:
        """Keep an unchanged directory for reuse. Call it only if no process of its attempt is left."""
        self._free_by_owner[directory.owner].append(directory)

    def _create(self, owner: Owner | None) -> Directory:
        """Create a private directory, and record its fingerprint, so that later changes can be detected."""
        self._work_dir.mkdir(0o700, parents=True, exist_ok=True)
        path = tempfile.mkdtemp(prefix=self._prefix, dir=self._work_dir)
        # File timestamps are coarse, so a change right after the creation might not change the modification time.
        # Setting that time into the past makes every change visible.
        backdated = time.time_ns() - _BACKDATE_NANOSECONDS
        os.utime(path, ns=(backdated, backdated))
        if owner:
            os.lchown(path, *owner)
        return Directory(path, owner, _fingerprint(path))


def _fingerprint(path: str) -> tuple[int, ...]:
    """Return the metadata that changes whenever a directory is modified; empty if it can't be read."""
    try:
        status = os.lstat(path)
    except OSError:
        return ()
    return status.st_ino, status.st_mode, status.st_uid, status.st_gid, status.st_mtime_ns, status.st_ctime_ns

"""MountWatch: finds out when a sandbox that lives long no longer shows what a new one would show.

A mount keeps the file that was there at its start. Editors and git replace a file by a new one, so a worker of `reuse`
would run the old code for good. A hidden file becomes visible if it is replaced.
"""

# Each call uses this, and texts take a fraction of the time of paths.
# ruff: noqa: PTH116

import os
import time
from collections.abc import Sequence

from stage5_ops.agents.sandbox.python import modules_in

CHECK_INTERVAL = 1.0
"""Seconds between two checks of all paths. A change of the modules is noticed at once."""


class MountWatch:
    """Watches `paths`, and the modules in the `searched` directories. Create it before the sandbox."""

    def __init__(self, paths: Sequence[str], searched: Sequence[str]) -> None:
        self._searched = searched
        self._changed_at = self._read_change_times()
        self._next_check = time.monotonic() + CHECK_INTERVAL
        self._inodes = {path: _inode(path) for path in paths}
        self._modules = self._read_modules()

    def is_current(self) -> bool:
        """Return False if one of them was added or replaced, or if a module was removed."""
        changed_at, now = self._read_change_times(), time.monotonic()
        if changed_at == self._changed_at and now < self._next_check:
            return True
        self._changed_at, self._next_check = changed_at, now + CHECK_INTERVAL
        # The secret files of the first call are deleted after it, and the sandbox keeps them.
        are_same = all(_inode(path) in (0, before) for path, before in self._inodes.items())
        return are_same and self._read_modules() == self._modules

    def _read_change_times(self) -> list[int]:
        return [seen.st_ctime_ns if seen else 0 for seen in map(_stat, self._searched)]

    def _read_modules(self) -> dict[str, int]:
        return {path: _inode(path) for directory in self._searched for path in modules_in(directory)}


def _inode(path: str) -> int:
    return seen.st_ino if (seen := _stat(path)) else 0


def _stat(path: str) -> os.stat_result | None:
    try:
        return os.stat(path)
    except OSError:
        return None

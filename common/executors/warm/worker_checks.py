"""What a worker checks around each call: its code, its memory, and what the function has left behind."""

# ruff: noqa: PTH116, PTH120, PTH208, SLF001, TID252

from __future__ import annotations

import _thread
import os
import sys
import time

from .loading import loaded_files

_FEW_FILES = 20
_CHECK_EVERY = 0.05
"""Seconds between two checks of more than a few files. Each file takes about 2 µs."""
_NEW_DIRECTORY = 0o40700
_OWN = os.path.dirname(__file__) + os.sep


class LoadedCode:
    """The files of the loaded modules, as they were at their import.

    Those in `roots` are left out: each call brings a new copy of the same files.
    """

    def __init__(self, roots: list[str]) -> None:
        self._constant = (_OWN, *(form + os.sep for root in roots for form in (root, os.path.realpath(root))))
        self._files: dict[str, list[int]] = {}
        self._modules = 0
        self._next_check = 0.0

    def note(self, began: int) -> None:
        """Add the modules that were imported since `began`, which is a time in nanoseconds."""
        if len(sys.modules) != self._modules:
            self._modules = len(sys.modules)
            for path, *seen in loaded_files(began):
                if not path.startswith(self._constant):
                    self._files.setdefault(path, seen)

    def changed(self) -> str:
        """Return why the code is outdated, or ''."""
        if len(self._files) > _FEW_FILES:
            if (now := time.monotonic()) < self._next_check:
                return ""
            self._next_check = now + _CHECK_EVERY
        try:
            for path, before in self._files.items():
                seen = os.stat(path)
                if [seen.st_mtime_ns, seen.st_size, seen.st_ino] != before:
                    return "a module has changed"
        except OSError:
            return "a module was removed"
        return ""


class MemoryGrowth:
    """Measures how the resident memory grows. `most` and `limit`, that of the control group, are in bytes.

    `mounts` are file systems in memory that only this process has. Their contents count too.
    """

    def __init__(self, most: int, limit: int | None, mounts: list[str]) -> None:
        self._mounts = mounts
        self._most, self._limit, self._page = most, limit, os.sysconf("SC_PAGE_SIZE")
        self._file = os.open("/proc/self/statm", os.O_RDONLY)
        self._usual = self._last = 0

    def too_much(self, *, expected: bool) -> bool:
        """Measure after a call. Growth is `expected` in the first call of a function, which loads what it needs."""
        try:
            now = int(os.pread(self._file, 100, 0).split()[1]) * self._page
            now += sum((seen.f_blocks - seen.f_bfree) * seen.f_frsize for seen in map(os.statvfs, self._mounts))
        except (OSError, ValueError, IndexError):
            return True
        if expected:
            self._usual += now - self._last
        self._last = now
        # Otherwise a call would be killed for the leaks of those before it.
        most = min(self._most, max(0, self._limit - self._usual) // 4) if self._limit else self._most
        return now - self._usual > most


class PrivateDirectory:
    """Finds out whether a call has used the worker's directory."""

    def __init__(self, path: str) -> None:
        self._path = path
        self._empty: tuple[int, ...] = ()

    def untouched(self) -> bool:
        """Return whether it is empty and private. It is listed only after a change, which takes five system calls."""
        try:
            if self._appearance() == self._empty:
                return True
            # The clock of file systems is coarse. With an earlier time, even an immediate change is visible.
            earlier = time.time_ns() - 10**10
            os.utime(self._path, ns=(earlier, earlier))
            seen = self._appearance()
            if seen[0] != _NEW_DIRECTORY or os.listdir(self._path):
                return False
        except OSError:
            return False
        self._empty = seen
        return True

    def _appearance(self) -> tuple[int, ...]:
        seen = os.lstat(self._path)
        return seen.st_mode, seen.st_ino, seen.st_mtime_ns, seen.st_ctime_ns


def has_files(folder: str) -> bool:
    """Return whether there is a file in or below a folder, except caches and those of other file systems."""
    try:
        device, folders = os.stat(folder).st_dev, [folder]
        while folders:
            with os.scandir(folders.pop()) as entries:
                for entry in entries:
                    is_cache = entry.name.startswith(".") or entry.name == "__pycache__"
                    if is_cache or entry.stat(follow_symlinks=False).st_dev != device:
                        continue
                    if entry.is_file(follow_symlinks=False):
                        return True
                    if entry.is_dir(follow_symlinks=False):
                        folders.append(entry.path)
    except OSError:
        return True
    return False


def has_children() -> bool:
    """Return whether this process has a live child. Reaps the others."""
    try:
        while os.waitpid(-1, os.WNOHANG)[0]:
            pass
    except ChildProcessError:
        return False
    return True


def has_neighbours() -> bool:
    """In a sandbox: return whether it has a process beside this one and its pid 1, which adopts the orphans."""
    try:
        os.kill(-1, 0)
    except ProcessLookupError:
        return False
    return True


def other_threads() -> set[int]:
    """Return the ids of Python's threads, except this one."""
    return sys._current_frames().keys() - {_thread.get_ident()} if _thread._count() else set()

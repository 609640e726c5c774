"""Environments: the folder with the virtual environments and uv's cache of one user. Internal.

<uid>/KEY           a link to KEY.RANDOM; it is made last, so no task gets an unfinished environment
<uid>/KEY.RANDOM/   has `venv`, and `tmp` while uv runs
<uid>/KEY.use       locked by all tasks that use or build it; its time is that of the last use
<uid>/KEY.build     locked by the task that builds it
<uid>/cache/        uv's cache; builds lock `cache.use`, whose time is that of the cache's creation
<uid>/home/         HOME for uv, if the user has none

Tasks in sandboxes have folders of their own, <uid>-sandbox and <uid>-untrusted.

The agent owns all but `venv`, `tmp`, `cache` and `home`, which only the user can enter. So an agent that is root
writes nowhere that a task can change.
"""

import ctypes
import fcntl
import os
import secrets
import stat
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from common.executors.directory import remove_directory
from common.executors.user import TaskUser
from stage5_ops.agents.dependencies.locks import locked

USE, BUILD, CACHE = ".use", ".build", "cache"
VENV, TMP = "venv", "tmp"
_PASS_THROUGH = 0o711


class Environments:
    """Without `user`, tasks run as the agent. Thread-safe; all methods raise OSError."""

    def __init__(self, root: Path, user: TaskUser | None, suffix: str = "") -> None:
        self._root, self._user = root, user
        self._folder = root / f"{user.uid if user else os.geteuid()}{suffix}"
        self.cache, self.home = self._folder / CACHE, self._folder / "home"
        self._guard: int | None = None

    @contextmanager
    def using(self, key: str, pause: Callable[[], None]) -> Iterator[None]:
        """Keep this environment from being removed. For `pause` see `locked`."""
        self._prepare()
        with locked(self._folder / f"{key}{USE}", pause, shared=True) as handle:
            os.utime(handle)
            try:
                yield
            finally:
                with suppress(OSError):
                    os.utime(handle)

    def find(self, key: str) -> Path | None:
        """Return the finished environment; None if there is none, or if its Python was uninstalled."""
        try:
            venv = self._folder / (self._folder / key).readlink() / VENV
            (venv / "bin" / "python").stat()
        except OSError:
            return None
        return venv

    def build(
        self, key: str, files: dict[str, str], fill: Callable[[Path, Path], None], pause: Callable[[], None]
    ) -> Path:
        """Return the environment, which is built unless another task was first. Call it while `using` it.

        `fill` gets the empty environment, and a temporary directory with `files`. If it raises an error, both go.
        """
        with locked(self._folder / f"{key}{BUILD}", pause):
            if found := self.find(key):
                return found
            # A new name each time, because uv of a killed agent may still write to the last one.
            place = self._folder / f"{key}.{secrets.token_hex(4)}"
            try:
                _make_passable(place)
                self._make_private(place / VENV)
                self._make_private(place / TMP, files)
                with locked(self._folder / f"{CACHE}{USE}", pause, shared=True):
                    self._make_private(self.cache)
                    self._make_private(self.home)
                    fill(place / VENV, place / TMP)
                remove_directory(place / TMP)
                _flush(place)
                (place / key).symlink_to(place.name)
                (place / key).replace(self._folder / key)
            except BaseException:
                remove_directory(place)
                raise
            return place / VENV

    def _prepare(self) -> None:
        for directory in (self._root, self._folder):
            _make_passable(directory)
        if self._guard is None or not os.fstat(self._guard).st_nlink:
            # systemd-tmpfiles deletes old files in /var/tmp, unless a directory above them is locked.
            self._guard = os.open(self._folder, os.O_RDONLY)
        with suppress(BlockingIOError):
            fcntl.flock(self._guard, fcntl.LOCK_SH | fcntl.LOCK_NB)

    def _make_private(self, directory: Path, files: dict[str, str] | None = None) -> None:
        directory.mkdir(0o700, exist_ok=True)
        for name, text in (files or {}).items():
            (directory / name).write_text(text, "utf-8")
        if not self._user or directory.lstat().st_uid == self._user.uid:
            return
        if files:
            self._user.give(directory)
        else:
            # Not `give`, which would walk through a cache that another build has begun to fill.
            os.lchown(directory, self._user.uid, -1)


def is_own_directory(path: Path) -> bool:
    """Return whether it is a directory of the agent's user. In a DTS_WORK_DIR like /tmp, anybody could have made it."""
    try:
        seen = path.lstat()
    except OSError:
        return False
    return stat.S_ISDIR(seen.st_mode) and seen.st_uid == os.geteuid()


def _make_passable(directory: Path) -> None:
    """Create a directory of the agent that all users can pass through, but not list or change."""
    directory.mkdir(_PASS_THROUGH, parents=True, exist_ok=True)
    if not is_own_directory(directory):
        raise PermissionError(0, "this is not a directory of the agent's user; remove it", str(directory))
    if stat.S_IMODE(directory.stat().st_mode) != _PASS_THROUGH:
        directory.chmod(_PASS_THROUGH)


def _flush(directory: Path) -> None:
    """Write the file system to its disk. Otherwise a power failure could leave a link to empty files."""
    handle = os.open(directory, os.O_RDONLY)
    try:
        ctypes.CDLL(None).syncfs(handle)
    finally:
        os.close(handle)

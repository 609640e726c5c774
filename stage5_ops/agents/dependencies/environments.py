"""Environments: the folder with the virtual environments and uv's cache of one user.

<uid>/KEY           a link to KEY.RANDOM; it is made last, so no task gets an unfinished environment
<uid>/KEY.RANDOM/   has `venv`, and `tmp` while uv runs; if it is read-only, also its `fingerprint`
<uid>/KEY.use       locked by all tasks that use or build it; its time is that of the last use
<uid>/KEY.build     locked by the task that builds it
<uid>/cache/        uv's cache; builds lock `cache.use`, whose time is that of the cache's creation
<uid>/home/         HOME for uv, if the user has none

Tasks in sandboxes have folders of their own: <uid>-sandbox, <uid>-untrusted and <uid>-guest-<project>.

The agent owns all but `venv`, `tmp`, `cache` and `home`, which only the user can enter. So an agent that is root
writes nowhere that a task can change. The finished `venv` of a project is read-only, and the agent owns it too.
The primary group of the user can read it. All folders may be deleted while the agent is stopped, after `chmod -R u+w`.
"""

import ctypes
import fcntl
import hashlib
import logging
import os
import secrets
import stat
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from common.executors.directory import remove_directory
from common.executors.user import TaskUser
from stage5_ops.agents.dependencies.locks import locked

log = logging.getLogger("dts.dependencies")

USE, BUILD, CACHE = ".use", ".build", "cache"
VENV, TMP, _FINGERPRINT = "venv", "tmp", "fingerprint"
_PASS_THROUGH = 0o711


class Environments:
    """Without `user`, tasks run as the agent. Thread-safe; all methods raise OSError."""

    def __init__(self, root: Path, user: TaskUser | None, suffix: str = "") -> None:
        self._root, self._user = root, user
        self._folder = root / f"{user.uid if user else os.geteuid()}{suffix}"
        self.cache, self.home = self._folder / CACHE, self._folder / "home"
        self._guard: int | None = None
        self._verified_at: dict[str, float] = {}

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

    def find(self, key: str, *, read_only: bool = False, verified_within: float = 0.0) -> Path | None:
        """Return the environment; None if it is missing, if its Python was uninstalled, or it was changed.

        Only a read-only one is checked for changes, unless that was done in the last `verified_within` seconds.
        """
        try:
            venv = self._folder / (self._folder / key).readlink() / VENV
            (venv / "bin" / "python").stat()
            last, now = self._verified_at.get(key), time.monotonic()
            if read_only and (last is None or now - last >= verified_within):
                self._verified_at.pop(key, None)
                if _fingerprint(venv) != venv.with_name(_FINGERPRINT).read_bytes():
                    return None
                self._verified_at[key] = now
        except OSError:
            return None
        return venv

    def build(
        self,
        key: str,
        files: dict[str, bytes],
        fill: Callable[[Path, Path], None],
        pause: Callable[[], None],
        *,
        read_only: bool = False,
    ) -> Path:
        """Return the environment, which is built unless another task was first. Call it while `using` it.

        `fill` gets the empty environment, and a temporary directory with `files`. If it raises an error, both go.
        """
        with locked(self._folder / f"{key}{BUILD}", pause):
            if found := self.find(key, read_only=read_only):
                return found
            if (link := self._folder / key).is_symlink():
                log.warning("the environment %s was changed or has lost its Python; building it again", link)
            # A new name each time, because uv of a killed agent may still write to the last one.
            directory = self._folder / f"{key}.{secrets.token_hex(4)}"
            try:
                _make_passable(directory)
                self._make_private(directory / VENV)
                self._make_private(directory / TMP, files)
                with locked(self._folder / f"{CACHE}{USE}", pause, shared=True):
                    self._make_private(self.cache)
                    self._make_private(self.home)
                    fill(directory / VENV, directory / TMP)
                remove_directory(directory / TMP)
                if read_only:
                    self._seal(directory / VENV)
                _flush(directory)
                (directory / key).symlink_to(directory.name)
                (directory / key).replace(link)
            except BaseException:
                remove_directory(directory)
                raise
            return directory / VENV

    def _seal(self, venv: Path) -> None:
        self._make_read_only(venv)
        venv.chmod(0o550 if self._user else 0o500)
        venv.with_name(_FINGERPRINT).write_bytes(_fingerprint(venv))

    def _make_read_only(self, path: Path) -> None:
        # A directory comes before its entries, so that no task can replace one by a link meanwhile.
        seen = path.lstat()
        if self._user:
            if seen.st_uid != self._user.uid:
                return
            os.lchown(path, os.geteuid(), self._user.gid)
        if not stat.S_ISLNK(seen.st_mode):
            path.chmod(0o555 if seen.st_mode & stat.S_IXUSR else 0o444)
        if stat.S_ISDIR(seen.st_mode):
            for entry in path.iterdir():
                self._make_read_only(entry)

    def _prepare(self) -> None:
        for directory in (self._root, self._folder):
            _make_passable(directory)
        if self._guard is None or not os.fstat(self._guard).st_nlink:
            # systemd-tmpfiles deletes old files in /var/tmp, unless a directory above them is locked.
            self._guard = os.open(self._folder, os.O_RDONLY)
        with suppress(BlockingIOError):
            fcntl.flock(self._guard, fcntl.LOCK_SH | fcntl.LOCK_NB)

    def _make_private(self, directory: Path, files: dict[str, bytes] | None = None) -> None:
        directory.mkdir(0o700, exist_ok=True)
        for name, data in (files or {}).items():
            (directory / name).parent.mkdir(parents=True, exist_ok=True)
            (directory / name).write_bytes(data)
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


def _fingerprint(venv: Path) -> bytes:
    """Return a value that changes when a file is added, removed or written. Reads no contents. Raises OSError.

    File modes don't protect a finished environment from root, or from a task of the agent's own user.
    """
    return hashlib.sha256(b"\0".join(sorted(_files(os.fsencode(venv))))).digest()


def _files(root: bytes) -> Iterator[bytes]:
    folders = [root]
    while folders:
        with os.scandir(folders.pop()) as entries:
            for entry in entries:
                if not entry.is_dir(follow_symlinks=False):
                    # Unlike the time of modification, programs can't set this one.
                    seen = entry.stat(follow_symlinks=False)
                    yield b"%d %d %b" % (seen.st_ctime_ns, seen.st_size, entry.path)
                # As root, `python -O`, pytest and numba write there in ordinary runs.
                elif entry.name != b"__pycache__":
                    folders.append(entry.path)

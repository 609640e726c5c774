"""Creates a private directory with mode 0700 for each attempt, and deletes it afterwards.

If its path is long, programs get a shorter one through a link: they create Unix sockets in TMPDIR, whose paths can have
only 107 bytes.
"""

from __future__ import annotations

import contextlib
import ctypes
import errno
import fcntl
import itertools
import logging
import os
import tempfile
from collections.abc import Iterable, Mapping
from hashlib import blake2b
from pathlib import Path
from typing import TYPE_CHECKING

from common.executors.launch.compiled import loaded_library

if TYPE_CHECKING:
    # `dts down` uses this module, and does not need pydantic.
    from common.domain.task import DependencyResult, Task

log = logging.getLogger("dts.executors")

_TASK_ID_SUFFIX_LENGTH = 8
"""How many characters from the end of a task's id are used in the name of its directory."""
FREE_PREFIX = "free."
"""The beginning of the names of directories that wait for the next attempt."""
_NEW_DIRECTORY_MODE = 0o40700
"""The mode of a new directory."""
_ONLY_DIRECTORY = os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW
_AT_FDCWD = -100
_NOREPLACE = 1
_renameat2 = getattr(ctypes.CDLL(None), "renameat2", None)
_numbers = itertools.count()
MAX_PATH_LENGTH = 59
"""The longest path of a task's directory, in characters."""
LINK_PREFIX = "dts-"


class AttemptDirectories:
    """Creates and deletes the directories of attempts in `work_dir`. Thread-safe."""

    def __init__(self, work_dir: Path) -> None:
        self._work_dir = work_dir.absolute()
        # Joining strings is much faster than joining paths.
        self._path_prefix = f"{self._work_dir}/"
        self.short_path = ShortPathLink(self._work_dir).shorten
        """Returns the path of a file in one of these directories, if possible with less than 60 characters."""
        self._free_directories: list[str] = []
        """Empty directories. To rename one costs a fraction of making and deleting one."""

    def make(self, task: Task, files: Mapping[str, str | bytes]) -> Path:
        """Create the attempt's directory with these files (name to content). Returns its absolute path.

        Raises OSError if that fails, for example on a full disk.
        """
        return Path(self.create(task, files))

    def create(self, task: Task, files: Mapping[str, str | bytes]) -> str:
        """Create the attempt's directory with these files (name to content). Raises OSError.

        Returns its absolute path as a string, because Path objects are slow.
        """
        short_id = task.task_id[-_TASK_ID_SUFFIX_LENGTH:]
        directory = self._make_directory(f"{short_id}.{task.attempt}")
        if files:
            self._fill(directory, files)
        return directory

    def release(self, directory: str | Path, files: Iterable[str]) -> None:
        """Delete these files, and keep their directory for the next attempt if it is then as new. Otherwise delete it.

        Call it only if no process of the attempt is left.
        """
        free_path = f"{self._path_prefix}{FREE_PREFIX}{next(_numbers)}"
        try:
            for name in files:
                Path(directory, name).unlink()
            if _rename_if_unchanged(directory, free_path):
                self._free_directories.append(free_path)
                return
        except OSError:
            pass
        remove_directory(directory)

    def make_separate_file(self, name: str, content: bytes) -> Path:
        """Create a file in a separate directory. Returns its absolute path.

        Raises OSError, like `make`.
        """
        directory = self._make_directory("script")
        self._fill(directory, {name: content})
        return Path(directory, name)

    def make_needs(self, needed: Iterable[DependencyResult] = ()) -> Path:
        """Create a separate directory with the results of other tasks, with a subdirectory for each.

        `CommandRunner` takes an empty one, and writes the whole results there. Raises OSError, like `make`.
        """
        # With one name for all, each attempt that runs beside another would delete a free directory and create one.
        directory = Path(self._make_directory(f"needs.{next(_numbers)}"))
        try:
            for result in needed:
                (directory / result.name).mkdir()
                files = {
                    "status": f"{result.status}\n",
                    "exitCode": "" if result.exit_code is None else f"{result.exit_code}\n",
                }
                self._fill(directory / result.name, {**files, "output": result.output})
        except OSError:
            remove_directory(directory)
            raise
        return directory

    def _fill(self, directory: str | Path, files: Mapping[str, str | bytes]) -> None:
        try:
            for name, content in files.items():
                Path(directory, name).write_bytes(content.encode() if isinstance(content, str) else content)
        except OSError:
            remove_directory(directory)
            raise

    def _make_directory(self, name: str) -> str:
        """Return the path of an empty private directory. For speed, it reuses one of an earlier task if possible."""
        directory = f"{self._path_prefix}{name}"
        with contextlib.suppress(IndexError):  # there is no free directory
            free_path = self._free_directories.pop()
            if _rename_without_replacing(free_path, directory):
                return directory
            remove_directory(free_path)
        try:
            os.mkdir(directory, 0o700)  # noqa: PTH102
        except FileNotFoundError:
            self._work_dir.mkdir(0o700, parents=True, exist_ok=True)
            os.mkdir(directory, 0o700)  # noqa: PTH102
        except FileExistsError:
            # The name is taken, so add a random suffix. A killed agent may have left the directory behind,
            # or another task has the same short id.
            return tempfile.mkdtemp(prefix=f"{name}.", dir=self._work_dir)
        return directory


def _rename_if_unchanged(directory: str | Path, new_path: str) -> bool:
    """Rename a directory if it is empty and its owner and mode have not changed. Returns whether it did."""
    if c_library := loaded_library():
        # `set_free` checks and renames in one C call. In Python, each system call would compete for the GIL again.
        return bool(c_library.set_free(os.fsencode(directory), os.fsencode(new_path)))
    return _is_unchanged(directory) and _rename_without_replacing(directory, new_path)


def _rename_without_replacing(old: str | Path, new: str) -> bool:
    """Rename a directory. Returns whether that was possible.

    An empty directory with the new name may belong to another attempt. `os.rename` would replace it.
    """
    if _renameat2 is None:
        return False
    status: int = _renameat2(_AT_FDCWD, os.fsencode(old), _AT_FDCWD, os.fsencode(new), _NOREPLACE)
    return status == 0


def _is_unchanged(directory: str | Path) -> bool:
    """Return whether a directory is as `mkdir` made it."""
    status = os.lstat(directory)
    return (
        (status.st_mode, status.st_uid, status.st_gid) == (_NEW_DIRECTORY_MODE, os.geteuid(), os.getegid())
        and not os.listdir(directory)  # noqa: PTH208
        and not any(name.startswith(("user.", "system.")) for name in os.listxattr(directory))
    )


def lock_directory(directory: Path) -> int:
    """Lock a directory until the returned descriptor is closed. Raises OSError if it is locked already."""
    handle = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
    try:
        fcntl.flock(handle, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError:
        os.close(handle)
        raise
    return handle


def remove_directory(directory: str | Path) -> None:
    """Delete a directory and its contents, including read-only ones. Errors are logged, not raised."""
    directory = Path(directory)
    try:
        directory.rmdir()
    except FileNotFoundError:
        pass
    except OSError:
        _remove_tree(directory)


def empty_directory(directory: str) -> None:
    """Delete the contents of a directory, including read-only ones, and make it private again. Raises OSError."""
    try:
        _empty(None, directory)
    except RecursionError:
        raise OSError(errno.ELOOP, "its folders are nested too deeply", directory) from None


def _remove_tree(directory: Path) -> None:
    try:
        _remove_in(None, str(directory))
    except FileNotFoundError:
        pass
    except (OSError, RecursionError) as error:
        log.warning("can't remove the task directory %s: %s", directory, error)


def _remove_in(parent: int | None, name: str) -> None:
    _empty(parent, name)
    os.rmdir(name, dir_fd=parent)


def _empty(parent: int | None, name: str) -> None:
    """Empty a directory by descriptors. It follows no link and opens only directories, even if names change meanwhile.

    The agent may be root, and the directory another user's.
    """
    try:
        directory = os.open(name, _ONLY_DIRECTORY, dir_fd=parent)
    except PermissionError:
        if os.geteuid() == 0:
            # chmod would follow a link, and gives root no more rights.
            raise
        os.chmod(name, 0o700, dir_fd=parent)
        directory = os.open(name, _ONLY_DIRECTORY, dir_fd=parent)
    try:
        with contextlib.suppress(PermissionError):
            os.fchmod(directory, 0o700)
        with os.scandir(directory) as entries:
            found = [(entry.name, entry.is_dir(follow_symlinks=False)) for entry in entries]
        for entry, is_directory in found:
            with contextlib.suppress(FileNotFoundError):
                if is_directory:
                    _remove_in(directory, entry)
                else:
                    os.unlink(entry, dir_fd=directory)
    finally:
        os.close(directory)


class ShortPathLink:
    """A link in the system's temporary directory to a directory with a long path. Thread-safe."""

    def __init__(self, directory: Path) -> None:
        # Strings, because each attempt uses them, and Path objects are much slower.
        self._directory = str(directory)
        self._link = str(_link_directory() / (LINK_PREFIX + blake2b(os.fsencode(directory), digest_size=4).hexdigest()))
        self._verified_link: tuple[int, int, int] | None = None
        """Owner, inode and time of the link that was last found right. Nobody can change a link, only replace it."""

    def shorten(self, path: str | Path) -> str:
        """Return a shorter path to the same file, through the symbolic link, if `path` is too long."""
        path = str(path)
        if len(path) <= MAX_PATH_LENGTH:
            return path
        if self._is_valid() or self._create_link():
            return self._link + path.removeprefix(self._directory)
        return path

    def remove(self) -> None:
        """Remove the link, if there is one."""
        if self._is_valid():
            with contextlib.suppress(OSError):
                os.unlink(self._link)  # noqa: PTH108

    def _is_valid(self) -> bool:
        """Return whether the link exists, belongs to this user and points to the directory."""
        try:
            status = os.lstat(self._link)
            identity = (status.st_uid, status.st_ino, status.st_ctime_ns)
            if identity == self._verified_link:
                return True
            # Another user's link could be replaced at any time.
            if status.st_uid == os.geteuid() and os.readlink(self._link) == self._directory:  # noqa: PTH115
                self._verified_link = identity
            return identity == self._verified_link
        except OSError:
            return False

    def _create_link(self) -> bool:
        """Create the symbolic link to the directory. Returns whether it can be used."""
        remove_dangling_links()
        try:
            os.symlink(self._directory, self._link)  # noqa: PTH211
        except FileExistsError:
            # Another thread has created the link first.
            return self._is_valid()
        except OSError as error:
            log.warning("tasks have a long TMPDIR: can't make the link %s: %s", self._link, error.strerror)
            return False
        return True


def _link_directory() -> Path:
    return Path(min(tempfile.gettempdir(), "/tmp", key=len))  # noqa: S108


def remove_dangling_links() -> None:
    """Remove this user's symbolic links to work directories that no longer exist. Killed agents leave them."""
    with contextlib.suppress(OSError):
        for link in _link_directory().glob(f"{LINK_PREFIX}????????"):
            if link.is_symlink() and link.lstat().st_uid == os.geteuid() and not link.exists():
                link.unlink(missing_ok=True)

"""The files of `secretFiles`: private to the task's user, in memory if possible, and gone after the attempt.

Each attempt has a directory, which its agent locks. So any later boot can recognize those that a dead agent has left.
"""

import contextlib
import os
import tempfile
from collections.abc import Iterator, Mapping
from pathlib import Path

from common.executors.directory import lock_directory, remove_directory

IN_MEMORY = Path("/dev/shm")  # noqa: S108 - names in it are random, and their owner is checked
PREFIX = "dts-secrets-"
Owner = tuple[int, int]
"""A uid and a gid."""

_PASS_THROUGH = 0o711


@contextlib.contextmanager
def secret_files(contents: Mapping[str, str], owner: Owner | None, work_dir: Path) -> Iterator[dict[str, str]]:
    """Write a file for each variable, and yield their paths. Raises OSError.

    Without `owner` they belong to this process' user. They are in `work_dir` on machines without /dev/shm.
    """
    directory, lock = _new_directory(IN_MEMORY if os.access(IN_MEMORY, os.W_OK | os.X_OK) else work_dir.absolute())
    try:
        for variable, value in contents.items():
            with os.fdopen(os.open(variable, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600, dir_fd=lock), "wb") as file:
                os.fchmod(file.fileno(), 0o600)
                if owner:
                    os.fchown(file.fileno(), *owner)
                file.write(value.encode())
        if owner:
            # The directory stays the agent's, so the task can't put anything where the agent deletes.
            os.fchmod(lock, _PASS_THROUGH)
        yield {variable: f"{directory}/{variable}" for variable in contents}
    finally:
        remove_directory(directory)
        os.close(lock)


def remove_abandoned_files() -> None:
    """Delete the files that dead agents of this user have left in memory. The others go with their boot's directory."""
    for directory in IN_MEMORY.glob(f"{PREFIX}*"):
        with contextlib.suppress(OSError):
            if directory.lstat().st_uid == os.geteuid():
                lock = lock_directory(directory)
                remove_directory(directory)
                os.close(lock)


def _new_directory(parent: Path) -> tuple[Path, int]:
    """Return a new private directory, and the descriptor that locks it."""
    while True:
        directory = Path(tempfile.mkdtemp(prefix=PREFIX, dir=parent))
        try:
            lock = lock_directory(directory)
        except BlockingIOError, FileNotFoundError:
            # An agent that is starting took it for an abandoned one.
            continue
        except OSError:
            remove_directory(directory)
            raise
        if os.fstat(lock).st_nlink:
            return directory, lock
        os.close(lock)

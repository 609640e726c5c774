"""Reads a file that a task has written."""

import errno
import fcntl
import os
import stat
from pathlib import Path


class NotOwnFile(OSError):
    """It is not a regular file of the task's user."""


def read_written(path: str | Path, uid: int, most: int, *, lock: bool = False) -> bytes:
    """Return up to `most` bytes of a file of this user. Raises NotOwnFile, or another OSError.

    The agent may be root, so it follows no link to a file that the task can't read, and waits for no pipe.
    With `lock`, it raises BlockingIOError while a writer has locked the file.
    """
    try:
        with open(path, "rb", buffering=0, opener=_open_carefully) as file:
            found = os.fstat(file.fileno())
            if not stat.S_ISREG(found.st_mode) or found.st_uid != uid:
                raise NotOwnFile
            if lock:
                fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
            # One system call, because a second one could read the end of a newer content.
            return file.read(most)
    except OSError as error:
        if error.errno == errno.ELOOP:
            raise NotOwnFile from None
        raise


def _open_carefully(name: str, flags: int) -> int:
    return os.open(name, flags | os.O_NOFOLLOW | os.O_NONBLOCK)

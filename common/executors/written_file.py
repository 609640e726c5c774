"""Reads a file that a task has written. Internal."""

import errno
import os
import stat
from pathlib import Path


class NotOwnFile(OSError):
    """It is not a regular file of the task's user."""


def read_written(path: str | Path, uid: int, most: int) -> bytes:
    """Return up to `most` bytes of a file of this user. Raises NotOwnFile, or another OSError.

    The agent may be root, so it follows no link to a file that the task can't read, and waits for no pipe.
    """
    try:
        with open(path, "rb", buffering=0, opener=_open_carefully) as file:
            found = os.fstat(file.fileno())
            if not stat.S_ISREG(found.st_mode) or found.st_uid != uid:
                raise NotOwnFile
            # One system call, because a second one could read the end of a newer content.
            return file.read(most)
    except OSError as error:
        if error.errno == errno.ELOOP:
            raise NotOwnFile from None
        raise


def _open_carefully(name: str, flags: int) -> int:
    return os.open(name, flags | os.O_NOFOLLOW | os.O_NONBLOCK)

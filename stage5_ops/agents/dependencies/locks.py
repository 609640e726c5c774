"""Locks on files, between threads and between agents that share a work directory.

The kernel releases them when their process dies.
"""

import fcntl
import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path


@contextmanager
def locked(path: Path, pause: Callable[[], None], *, shared: bool = False) -> Iterator[int]:
    """Hold the lock of a file, which is created if necessary. Yields its descriptor. Raises OSError.

    While others hold it, `pause` is called between the tries. It may raise an error to give up.
    """
    while (handle := _acquire(path, fcntl.LOCK_SH if shared else fcntl.LOCK_EX)) is None:
        pause()
    try:
        yield handle
    finally:
        _release(handle)


@contextmanager
def locked_if_free(path: Path) -> Iterator[bool]:
    """Hold the lock if nobody else does, and yield whether that is so. The holder may delete the file."""
    handle = _acquire(path, fcntl.LOCK_EX)
    try:
        yield handle is not None
    finally:
        if handle is not None:
            _release(handle)


def _acquire(path: Path, kind: int) -> int | None:
    handle, held = os.open(path, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW, 0o600), False
    try:
        fcntl.flock(handle, kind | fcntl.LOCK_NB)
        # The last holder may have deleted the file. Others then lock a new one.
        held = os.fstat(handle).st_nlink > 0
    except BlockingIOError:
        pass
    finally:
        if not held:
            os.close(handle)
    return handle if held else None


def _release(handle: int) -> None:
    # Closing is not enough while a process that another thread starts has a copy of the descriptor.
    fcntl.flock(handle, fcntl.LOCK_UN)
    os.close(handle)

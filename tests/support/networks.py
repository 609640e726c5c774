"""Network namespaces that a thread enters. Threads and processes that it starts meanwhile stay there. Needs root."""

import ctypes
import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

CLONE_NEWNET = 0x40000000
CURRENT = Path("/proc/thread-self/ns/net")
_LIBC = ctypes.CDLL(None, use_errno=True)


@contextmanager
def inside(network: Path) -> Iterator[None]:
    with CURRENT.open() as before, network.open() as wanted:
        _check(_LIBC.setns(wanted.fileno(), CLONE_NEWNET))
        try:
            yield
        finally:
            _check(_LIBC.setns(before.fileno(), CLONE_NEWNET))


@contextmanager
def new_network() -> Iterator[Path]:
    """Create an empty network. It has no name, so nothing is left if this process is killed."""
    with inside(CURRENT):
        _check(_LIBC.unshare(CLONE_NEWNET))
        handle = CURRENT.open()
    with handle:
        yield Path(f"/proc/{os.getpid()}/fd/{handle.fileno()}")


def _check(result: int) -> None:
    if result:
        raise OSError(ctypes.get_errno(), "can't change the network namespace")

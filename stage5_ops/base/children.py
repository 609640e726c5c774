"""Ties child processes to the life of their parent. Internal."""

import ctypes
import os
import signal
from collections.abc import Callable

PR_SET_PDEATHSIG = 1
_LIBC = ctypes.CDLL(None)


def die_with(parent: int) -> None:
    """Let the kernel kill this process when the thread of `parent` that started it ends (prctl(2)). Linux only."""
    _LIBC.prctl(PR_SET_PDEATHSIG, int(signal.SIGKILL), 0, 0, 0)
    if os.getppid() != parent:
        os._exit(1)


def describe_exit(code: int) -> str:
    """Return how a process ended, for an exit code that is negative for a signal."""
    return f"exited with code {code}" if code >= 0 else f"was ended by signal {-code} ({signal.strsignal(-code)})"


def run_in_fork(work: Callable[[], None]) -> bool:
    """Call `work` in a copy of this process, which must have no other threads. Returns whether it succeeded."""
    parent, pid = os.getpid(), os.fork()
    if pid:
        return os.waitpid(pid, 0)[1] == 0
    code = 1
    try:
        die_with(parent)
        work()
        code = 0
    finally:
        os._exit(code)

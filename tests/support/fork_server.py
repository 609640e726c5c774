"""Loads the modules of dts once, and forks a process for each order. tests/support/forks.py starts and uses it.

    python -m tests.support.fork_server FD MODULE,MODULE ....

An order is a message on the socket FD with descriptors: a socket for the answers, stdout, stderr, and perhaps stdin.
The answers are two messages: the pid, and later the exit code.
"""

import dts_start.first  # noqa: F401

# isort: split

import atexit
import ctypes
import gc
import marshal
import os
import pkgutil
import select
import shlex
import signal
import socket
import sys
import tempfile
import time
from collections.abc import Sequence
from contextlib import suppress
from importlib import import_module
from typing import Any

from dts_tools.lab.cluster.fork_server import set_process_title

LONGEST_ORDER = 131_072
SYS_PIDFD_OPEN = 434


def serve(orders: socket.socket) -> dict[str, Any]:
    """Return the order in each new process. The server itself ends when `orders` is closed."""
    children: dict[int, tuple[int, int]] = {}
    while True:
        ready, _, _ = select.select([orders.fileno(), *children], [], [])
        for exit_fd in children.keys() & ready:
            pid, answers = children.pop(exit_fd)
            with suppress(ConnectionError):
                os.write(answers, b"%d" % os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))
            _close([answers, exit_fd])
        if orders.fileno() in ready:
            text, files, _, _ = socket.recv_fds(orders, LONGEST_ORDER, 4)
            if not text:
                os._exit(0)
            if not (pid := os.fork()):
                _close([*children, *(answers for _, answers in children.values())])
                return _entered(marshal.loads(text), files)
            children[_pidfd(pid)] = pid, files[0]
            _close(files[1:])


def _pidfd(pid: int) -> int:
    """Return a descriptor that is readable when the process has ended. The Python of conda lacks `os.pidfd_open`."""
    if (descriptor := ctypes.CDLL(None, use_errno=True).syscall(SYS_PIDFD_OPEN, pid, 0)) < 0:
        raise OSError(ctypes.get_errno(), "pidfd_open has failed; the tests need Linux 5.3 or newer")
    return descriptor


def _entered(order: dict[str, Any], files: Sequence[int]) -> dict[str, Any]:
    """Give this process the ordered streams, directory and environment."""
    answers, *streams = files
    # Under `nohup`, this server ignores the signal if it was started outside a test.
    signal.signal(signal.SIGHUP, signal.SIG_DFL)
    for stream, number in zip(streams, (1, 2, 0), strict=False):
        os.dup2(stream, number)
    if order.get("own_session"):
        os.setsid()
    for number, name in ((1, "stdout"), (2, "stderr")):
        # The old ones remember what kind of file they had.
        errors, lines = getattr(sys, name).errors, number == 2 or "PYTHONUNBUFFERED" in order["env"]
        # Modules may have kept them.
        atexit.register(getattr(sys, name).flush)
        setattr(sys, name, os.fdopen(number, "w", 1 if lines else -1, "utf-8", errors, closefd=False))
    sys.stdin = os.fdopen(0, encoding="utf-8", errors=sys.stdin.errors, closefd=False)
    os.chdir(order["cwd"])
    os.environ.clear()
    os.environ.update(order["env"])
    set_process_title(shlex.join(order["argv"]), order["env"])
    time.tzset()
    tempfile.tempdir = None
    sys.argv = order["argv"]
    os.write(answers, b"%d" % os.getpid())
    _close(files)
    return order


def _close(files: Sequence[int]) -> None:
    for file in files:
        os.close(file)


def main(number: str, modules: str) -> None:
    for name in modules.split(","):
        import_module(name)
    gc.freeze()
    with socket.socket(fileno=int(number)) as orders:
        order = serve(orders)
    sys.exit(pkgutil.resolve_name(order["main"])())


if __name__ == "__main__":
    main(*sys.argv[1:3])

"""Ties child processes to the life of their parent."""

import ctypes
import logging
import os
import select
import signal
from collections.abc import Callable

from common.domain.errors import BadSetting, DtsError, Unready

PR_SET_PDEATHSIG = 1
_LIBC = ctypes.CDLL(None)


def die_with(parent: int) -> None:
    """Let the kernel kill this process when the thread of `parent` that started it ends (prctl(2)). Linux only."""
    _LIBC.prctl(PR_SET_PDEATHSIG, int(signal.SIGKILL), 0, 0, 0)
    if os.getppid() != parent:
        os._exit(1)


def describe_exit(code: int) -> str:
    """Return how a process ended, for an exit code that is negative for a signal."""
    if code >= 0:
        return f"exited with code {code}"
    cause = ", for lack of memory unless somebody sent it" if code == -signal.SIGKILL else ""
    return f"was ended by signal {-code} ({signal.strsignal(-code)}){cause}"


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


def supervise_fork(work: Callable[[], None], go_on: Callable[[], bool], what: str) -> None:
    """Like `run_in_fork`, for work that can take long. If it fails, raises BadSetting with its message.

    `go_on` is called several times a second. If it returns False, the work is killed, and Unready is raised.
    """
    reader, writer = os.pipe()
    parent, pid = os.getpid(), os.fork()
    if not pid:
        code = 1
        try:
            die_with(parent)
            work()
            code = 0
        except (DtsError, OSError) as error:
            os.write(writer, os.fsencode(str(error)))
        except Exception:
            logging.getLogger("dts").exception("%s has failed", what)
        finally:
            os._exit(code)
    os.close(writer)
    with os.fdopen(reader, "rb") as errors:
        while not select.select([errors], [], [], 0.1)[0]:
            if not go_on():
                os.kill(pid, signal.SIGKILL)
                os.waitpid(pid, 0)
                raise Unready(f"{what} was interrupted, and continues at the next start")
        message = os.fsdecode(errors.read())
    if code := os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]):
        raise BadSetting(message or f"the process for {what} {describe_exit(code)}. Start the server again")

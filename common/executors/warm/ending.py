"""Ends the process of a call or a script as Python ends a program, but sooner, and prints its errors."""

# ruff: noqa: SLF001, T201, TID252

from __future__ import annotations

import atexit
import gc
import io
import os
import sys

from .values import trim_traceback

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import NoReturn


def code_of(error: SystemExit) -> int:
    """Return the exit code that `sys.exit` asks for. A text is printed."""
    if error.code is None or isinstance(error.code, int):
        return (error.code or 0) & 255
    print(error.code, file=sys.stderr)
    return 1


def print_error(error: BaseException) -> None:
    """Print the traceback as at the end of a program, without the frames of dts."""
    trim_traceback(error)
    sys.excepthook(type(error), error, error.__traceback__)


def end_call(code: int) -> NoReturn:
    """End as a program does, but without clearing all memory, which would take longer than most calls."""
    try:
        _finish()
    finally:
        os._exit(code)


def end_script(code: int, *, interrupted: bool) -> NoReturn:
    """Like `end_call`, but also delete the script's variables and write its open files."""
    try:
        _finish()
    finally:
        try:
            _close_files()
        finally:
            if interrupted:
                import signal

                signal.signal(signal.SIGINT, signal.SIG_DFL)
                os.kill(os.getpid(), signal.SIGINT)
            os._exit(code)


def _finish() -> None:
    threading = sys.modules.get("threading")
    # Otherwise it has nothing to do, and would still take a twentieth of the time of a call.
    if threading and (len(threading._active) > 1 or threading._threading_atexits):
        threading._shutdown()
    atexit._run_exitfuncs()
    sys.stdout.flush()
    sys.stderr.flush()


def _close_files() -> None:
    """Write what a script has left in the buffers of open files, as the end of a program does."""
    import contextlib

    # Only those that the script has opened, because all older objects are frozen. The list keeps them open: otherwise a
    # file's buffer might be closed before the text on top of it is written.
    files = [candidate for candidate in gc.get_objects() if issubclass(type(candidate), io.IOBase)]
    if "threading" not in sys.modules or sys.modules["threading"].active_count() == 1:
        # No thread needs the script's variables any more.
        sys.modules.pop("__main__", None)
        gc.collect()
    for file in files:
        with contextlib.suppress(OSError, ValueError):
            file.flush()

"""What a worker sets up for each call: its variables, its signal handlers, its output and its mark."""

# ruff: noqa: TID252

from __future__ import annotations

import _signal  # type: ignore[import-not-found]  # `signal` makes enums of all values, which takes longer than a call
import os
import sys

from .loading import VARIABLES
from .program import find_room, set_variables
from .protocol import ROOM

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

_SIGNALS = range(1, 32)


class Variables:
    """The environment: what all calls of this worker share, and the variables of the current one."""

    def __init__(self, shared: dict[bytes, bytes | None]) -> None:
        set_variables({**shared, ROOM.encode(): None})
        self._expected = dict(VARIABLES)
        self._of_call: dict[bytes, bytes | None] = {}
        self._reads: dict[bytes, int] = {}
        """How often imports have read each variable of the call, other than to copy all variables."""
        self._note_reads()

    def begin(self, of_call: dict[bytes, bytes | None]) -> None:
        """Set the variables of a call. None removes one."""
        last, self._of_call, self._reads = self._of_call, of_call, {}
        # Most are the same as in the last call.
        set_variables(dict(of_call.items() - last.items()))
        self._expected = dict(VARIABLES)

    def restore(self) -> bool:
        """Undo the changes of the function. Returns whether there were any."""
        if self._expected == VARIABLES:
            return False
        set_variables({**dict.fromkeys(VARIABLES), **self._expected})
        return True

    def keep(self) -> None:
        """Keep the variables that imports have set, except those of the call."""
        set_variables(self._of_call)
        self._expected = dict(VARIABLES)

    def read_by_import(self) -> str:
        """Return a variable of one call that a module has read at its import, and so may have kept; or ''."""
        return next((os.fsdecode(name) for name, count in self._reads.items() if count > 0), "") if self._reads else ""

    def _note_reads(self) -> None:
        kind: Any = type(os.environ)
        get, iterate = kind.__getitem__, kind.__iter__

        def noting_get(environ: Any, name: Any) -> Any:
            key = environ.encodekey(name)
            if key in self._of_call and _importing():
                self._reads[key] = self._reads.get(key, 0) + 1
            return get(environ, name)

        def noting_iterate(environ: Any) -> Any:
            # Many libraries copy all variables, and use none of these.
            for key in self._of_call.keys() & VARIABLES.keys() if _importing() else ():
                self._reads[key] = self._reads.get(key, 0) - 1
            return iterate(environ)

        kind.__getitem__, kind.__iter__ = noting_get, noting_iterate


def _importing() -> bool:
    """Return whether this thread is importing a module."""
    frame: Any = sys._getframe()  # noqa: SLF001
    while frame and not frame.f_code.co_filename.startswith("<frozen importlib"):
        frame = frame.f_back
    return frame is not None


class ProcessSettings:
    """The umask, the signal handlers and the blocked signals, as they are now."""

    def __init__(self) -> None:
        self._umask = os.umask(0o077)
        os.umask(self._umask)
        self._handlers, self._blocked = _handlers(), _signal.pthread_sigmask(_signal.SIG_BLOCK, ())

    def restore(self) -> bool:
        """Undo the changes of the function. Returns whether there were any."""
        changed = os.umask(self._umask) != self._umask
        if (handlers := _handlers()) != self._handlers:
            changed = True
            for number, before, now in zip(_SIGNALS, self._handlers, handlers):  # noqa: B905 - for Python 3.9
                if before != now:
                    _signal.signal(number, _signal.SIG_DFL if before is None else before)
        return bool(_signal.pthread_sigmask(_signal.SIG_SETMASK, self._blocked) != self._blocked) or changed


def _handlers() -> list[Any]:
    return list(map(_signal.getsignal, _SIGNALS))


class Descriptors:
    """The open files of the worker itself. Between two calls, output goes to /dev/null and there is no mark."""

    def __init__(self, control: int) -> None:
        self.control = control
        self._output, self._nowhere = os.dup(1), os.open(os.devnull, os.O_WRONLY)
        self._address, self._room = find_room()
        self._memory = os.open("/proc/self/mem" if self._room else os.devnull, os.O_RDWR)
        self._own = (control, self._output, self._nowhere, self._memory)
        self._inodes = [os.fstat(descriptor).st_ino for descriptor in self._own]
        self._flush_c = _c_flusher()

    def begin(self, mark: bytes) -> None:
        """Connect the output, and show the mark where /proc has the environment: there the agent looks for it."""
        os.dup2(self._output, 1)
        os.dup2(self._output, 2)
        # A child of the last call may have changed this, as Node.js does.
        os.set_blocking(self._output, True)
        if len(mark) <= self._room:
            os.pwrite(self._memory, mark, self._address)

    def end(self) -> None:
        """Undo `begin`."""
        os.dup2(self._nowhere, 1)
        os.dup2(self._nowhere, 2)
        os.pwrite(self._memory, bytes(self._room), self._address)

    def intact(self) -> bool:
        """Return whether the function has closed none of them."""
        try:
            return [os.fstat(descriptor).st_ino for descriptor in self._own] == self._inodes
        except OSError:
            return False

    def has_input(self) -> bool:
        """Return whether standard input is still open, and empty."""
        try:
            return os.fstat(0).st_ino == self._inodes[2] and not sys.stdin.closed
        except (AttributeError, OSError):
            return False

    def flush(self) -> bool:
        """Write what Python and C code have buffered, or it would be in the next call's output. False if that fails."""
        flushed = True
        for stream in (sys.stdout, sys.stderr):
            try:
                stream.flush()
            except (AttributeError, OSError, ValueError):
                flushed = False
        self._flush_c(None)
        return flushed


def _c_flusher() -> Callable[[None], object]:
    """Return fflush. Python has switched off the buffers of C, but libraries may have their own."""
    try:
        import ctypes

        return ctypes.CDLL(None).fflush
    except (ImportError, OSError, AttributeError):
        return lambda _: None

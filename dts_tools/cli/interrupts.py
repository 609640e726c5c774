"""Makes sure that Ctrl-C is never lost.

Python ignores errors raised in a finalizer or in the callback of a weak reference ("Exception ignored in ..."), and
signal handlers may run there: `del client` is enough. Without this module, such a Ctrl-C would have no effect.
"""

import signal
import sys
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from types import FrameType

Hook = Callable[["sys.UnraisableHookArgs"], object]
AGAIN = 0.01
"""Seconds until a dropped KeyboardInterrupt is raised again."""
HAS_ALARM = hasattr(signal, "SIGALRM")
"""Windows has none."""
DEFAULT = (signal.default_int_handler, signal.SIG_DFL)

_noted: list[int] = []


def interrupt(number: int, frame: FrameType | None) -> None:
    """Handle a signal that ends the command: raise KeyboardInterrupt, and repeat it if Python dropped it."""
    _noted.append(number)
    if _in_hook(frame):
        _raise_soon()
        return
    _alarm_off()
    raise KeyboardInterrupt


@contextmanager
def interrupts() -> Iterator[Sequence[int]]:
    """Record interrupting signals, and raise those again that Python dropped.

    Ignored signals stay ignored, and other handlers are not replaced. Use it in the main thread; in others it
    has no effect. SIGALRM and its timer are used only after an interrupt was dropped.
    """
    if threading.current_thread() is not threading.main_thread():
        yield ()
        return
    _noted.clear()
    sigint, hook = signal.getsignal(signal.SIGINT), sys.unraisablehook
    if sigint in DEFAULT:
        signal.signal(signal.SIGINT, interrupt)
    sys.unraisablehook = partial(_hook, hook)
    try:
        yield _noted
    finally:
        sys.unraisablehook = hook
        _alarm_off()
        if sigint in DEFAULT:
            signal.signal(signal.SIGINT, sigint)


def _hook(before: Hook, dropped: sys.UnraisableHookArgs) -> None:
    if issubclass(dropped.exc_type, KeyboardInterrupt):
        _raise_soon()
    else:
        before(dropped)


def _raise_soon() -> None:
    """Raise it later, because errors raised in this hook are dropped too."""
    if HAS_ALARM:
        signal.signal(signal.SIGALRM, interrupt)
        signal.setitimer(signal.ITIMER_REAL, AGAIN)
    else:
        threading.Timer(AGAIN, signal.raise_signal, [signal.SIGINT]).start()


def _alarm_off() -> None:
    if HAS_ALARM and signal.getsignal(signal.SIGALRM) is interrupt:
        signal.setitimer(signal.ITIMER_REAL, 0)
        signal.signal(signal.SIGALRM, signal.SIG_DFL)


def _in_hook(frame: FrameType | None) -> bool:
    while frame and frame.f_code is not _hook.__code__:
        frame = frame.f_back
    return frame is not None

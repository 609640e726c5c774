"""Keeps the code of an extension from blocking dts. Python can't kill a thread, so these are the workarounds."""

import ctypes
import threading
from collections.abc import Callable
from concurrent.futures import Future
from queue import SimpleQueue
from typing import Any
from weakref import finalize


def raise_in(thread: threading.Thread, error: type[BaseException]) -> None:
    """Raise an error in a thread as soon as it runs Python code. A blocked thread gets it when its call returns."""
    ctypes.pythonapi.PyThreadState_SetAsyncExc(ctypes.c_ulong(thread.ident or 0), ctypes.py_object(error))


class CallThread:
    """Like a ThreadPoolExecutor with one thread, but a call that hangs does not keep the process from ending."""

    def __init__(self) -> None:
        self._calls: SimpleQueue[Any] = SimpleQueue()
        self.thread = threading.Thread(target=_work, args=[self._calls], name="extension", daemon=True)
        self.thread.start()
        finalize(self, self._calls.put, None)

    def submit[T](self, call: Callable[[], T]) -> Future[T]:
        """Start the call after all earlier ones. The thread ends when it is idle and this object is deleted."""
        future: Future[T] = Future()
        self._calls.put((future, call))
        return future


def _work(calls: SimpleQueue[Any]) -> None:
    for future, call in iter(calls.get, None):
        try:
            future.set_result(call())
        except BaseException as error:  # noqa: BLE001  `result` raises it again
            future.set_exception(error)
        # An error's traceback may refer to the owner of this thread, which could then never be deleted.
        del future, call

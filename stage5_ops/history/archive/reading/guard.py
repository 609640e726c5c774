"""Guard: keeps a slow server from holding up the threads that call it."""

import threading
import time
from collections.abc import Callable
from concurrent.futures import Future

from common.domain.errors import Unanswered, Unready
from common.domain.tracing import as_caller

SLOTS = 8
"""How many calls may run at once."""
WITHIN = 3.0
"""For how many seconds a caller waits. It is below DTS_RPC_TIMEOUT, so that task-apis don't blame the manager."""
IN_TROUBLE = 0.2
"""The same after a call was too slow, until one is fast enough again. A page of the console waits for 1.5 s."""


class Guard:
    """Runs each call in a thread of its own, which its caller can leave behind. Thread-safe."""

    def __init__(self, server: str) -> None:
        """`server` is its name in messages."""
        self._server = server
        self._slots, self._slow = threading.BoundedSemaphore(SLOTS), False

    def call[T](self, read: Callable[[], T]) -> T:
        """Return the value of a function that changes nothing. Raises its errors, and Unready if it is too slow."""
        read = as_caller(read)
        until = time.monotonic() + (IN_TROUBLE if self._slow else WITHIN)
        if self._slots.acquire(timeout=until - time.monotonic() + 0.001):
            future = Future[T]()
            try:
                threading.Thread(target=self._run, args=(read, future), name="archive-read", daemon=True).start()
            except RuntimeError as error:
                self._slots.release()
                raise Unready(f"{self._server} was not asked: {error}") from error
            try:
                future.exception(max(0.0, until - time.monotonic()))
            except TimeoutError:
                pass
            else:
                return future.result()
        self._slow = True
        raise Unready(f"{self._server} does not answer in time; check its load, and try again later")

    def _run[T](self, read: Callable[[], T], future: Future[T]) -> None:
        begun = time.monotonic()
        try:
            value = read()
        except Unanswered as error:
            # A read has no effect, and another task-manager would ask the same server.
            future.set_exception(Unready(str(error)))
        except Exception as error:  # noqa: BLE001 - the caller gets it
            future.set_exception(error)
        else:
            if time.monotonic() - begun < WITHIN:
                self._slow = False
            future.set_result(value)
        finally:
            self._slots.release()

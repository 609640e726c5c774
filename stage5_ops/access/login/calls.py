"""BoundedCalls: a server that hangs holds only a few requests of the API, and only for a short time."""

import threading
from collections.abc import Callable
from concurrent.futures import Future
from contextvars import copy_context

from common.domain.errors import Unavailable


class BoundedCalls:
    """Runs each call in a thread, because the timeout of a socket covers neither DNS nor a slow answer. Thread-safe."""

    def __init__(self, server: str, most: int, timeout: float, error: type[Unavailable] = Unavailable) -> None:
        """`server` is its name in messages. `timeout` is in seconds."""
        self._server, self._timeout, self._error = server, timeout, error
        self._slots = threading.BoundedSemaphore(most)

    def call[T](self, act: Callable[[], T]) -> T:
        """Return the result of `act`. Raises its errors, or `error` if it takes too long or too many calls run."""
        return self.wait(self.begin(act))

    def begin[T](self, act: Callable[[], T]) -> Future[T]:
        """The first half of `call`; it does not block."""
        if not self._slots.acquire(blocking=False):
            raise self._error(f"too many requests wait for {self._server}")
        result: Future[T] = Future()
        # Not a ThreadPoolExecutor: the process would wait for its threads when it stops.
        threading.Thread(target=copy_context().run, args=(self._run, act, result), name="login", daemon=True).start()
        return result

    def wait[T](self, result: Future[T]) -> T:
        """The second half of `call`. Several threads may wait for one call."""
        try:
            return result.result(self._timeout)
        except TimeoutError:
            raise self._error(f"{self._server} has not answered within {self._timeout:g} s") from None

    def _run[T](self, act: Callable[[], T], result: Future[T]) -> None:
        try:
            try:
                value = act()
            finally:
                self._slots.release()
        except Exception as error:  # noqa: BLE001  # the caller gets it
            result.set_exception(error)
        else:
            result.set_result(value)

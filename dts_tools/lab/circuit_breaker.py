"""Keeps a live view moving while one of its servers does not answer."""

import contextlib
import threading
import time
from collections.abc import Callable

from common.domain.errors import Unavailable

SLOW = 0.5
"""A read that fails after more seconds than these has waited for a time limit."""


class CircuitBreaker:
    """After a read has timed out, further ones fail at once, while a thread repeats that read.

    Thread-safe. Two reads never run at the same time.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._timed_out: Callable[[], object] | None = None
        self._reason = ""
        self._retry: threading.Thread | None = None

    def call[T](self, read: Callable[[], T]) -> T:
        """Return what `read` returns. Raises Unavailable."""
        with self._lock:
            if self._retry and self._retry.is_alive():
                raise Unavailable(self._reason)
            if self._timed_out:
                self._retry = threading.Thread(target=self._repeat, args=(self._timed_out,), daemon=True)
                self._retry.start()
                raise Unavailable(self._reason)
            return self._attempt(read)

    def join(self) -> None:
        """Wait until no read runs, so that its connection can be closed."""
        with self._lock:
            if self._retry:
                self._retry.join()

    def _attempt[T](self, read: Callable[[], T]) -> T:
        self._timed_out = None
        begun = time.monotonic()
        try:
            return read()
        except Unavailable as error:
            self._reason = str(error)
            if time.monotonic() - begun > SLOW:
                self._timed_out = read
            raise

    def _repeat(self, read: Callable[[], object]) -> None:
        # After an unexpected error, the next caller reads by itself and gets that error.
        with contextlib.suppress(Exception):
            self._attempt(read)

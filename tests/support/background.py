"""Runs a call that might block in a thread, so that a test can wait for its end or check that it still runs."""

import threading
from collections.abc import Callable
from concurrent.futures import Future


def in_background[T](call: Callable[[], T]) -> Future[T]:
    """Start the call. Unlike a thread of a pool, one that never returns does not keep the tests from ending."""
    future: Future[T] = Future()

    def run() -> None:
        try:
            future.set_result(call())
        except Exception as error:  # noqa: BLE001  raised again by `result`
            future.set_exception(error)

    threading.Thread(target=run, daemon=True).start()
    return future

"""Makes processes slow, so that a small load overloads them on any machine."""

import os
import signal
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress

STOPPED = 1.4
"""Seconds. A request that waits so long counts as an overload, but not as an outage."""
RUNNING = 0.2


@contextmanager
def throttled(pids: Sequence[int]) -> Iterator[None]:
    """During the block, these processes run for only an eighth of the time."""
    over = threading.Event()

    def send(number: int) -> None:
        for pid in pids:
            with suppress(ProcessLookupError):
                os.kill(pid, number)

    def throttle() -> None:
        while not over.wait(RUNNING):
            send(signal.SIGSTOP)
            over.wait(STOPPED)
            send(signal.SIGCONT)

    thread = threading.Thread(target=throttle, daemon=True)
    thread.start()
    try:
        yield
    finally:
        over.set()
        thread.join()

"""Time limits that take other load on the machine into account."""

import threading
import time
from collections.abc import Callable
from pathlib import Path

import psutil

MOST = 4.0
"""A time limit is at most this many times as long as on an idle machine."""
PAUSE = 4.0
"""The pause after a look is at least this many times as long as its processor time."""
LOAD = Path("/proc/loadavg")


class FairClock:
    """Counts seconds that pass slower while more programs run than the machine has cores."""

    def __init__(self) -> None:
        self._cores = psutil.cpu_count() or 1
        self._last = time.monotonic()
        self._passed = 0.0

    def passed(self) -> float:
        """Return the seconds since it was created. Call it often, because the load changes."""
        now = time.monotonic()
        self._passed += (now - self._last) / min(max(1.0, _running() / self._cores), MOST)
        self._last = now
        return self._passed


def poll_until[T](look: Callable[[], T], within: float, every: float = 0.02) -> T | None:
    """Call `look` until it returns a true value, for `within` seconds of a FairClock. Returns its last value."""
    clock = FairClock()
    while True:
        # Check the time first, so that the last look begins after the time limit.
        late, before = clock.passed() >= within, time.thread_time()
        seen = look()
        if seen or late:
            return seen
        # Leave the processor to the programs that are checked.
        threading.Event().wait(max(every, PAUSE * (time.thread_time() - before)))


def _running() -> int:
    """Return how many threads run now or wait for a processor."""
    try:
        return int(LOAD.read_text().split()[3].partition("/")[0])
    except OSError:
        return 1

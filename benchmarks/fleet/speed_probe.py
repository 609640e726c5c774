"""SpeedProbe: measures the speed of the processor, which varies by a third on a shared virtual machine."""

import json
import threading
import time
from statistics import mean
from typing import Self

PROBE_INTERVAL = 0.1
DOCUMENT = [{"number": number, "text": str(number) * 9} for number in range(500)]


class SpeedProbe:
    """During its block, repeats a fixed piece of work. It counts processor time, so waiting for a core is left out."""

    def __init__(self) -> None:
        self._over = threading.Event()
        self._thread = threading.Thread(target=self._repeat, daemon=True)
        self._durations: list[tuple[float, float]] = []
        """The monotonic time of each repetition, and its processor time."""

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._over.set()
        self._thread.join()

    def speed(self, start: float, end: float) -> float:
        """Return the repetitions for each second of processor time, between these monotonic times."""
        return 1 / mean(seconds for at, seconds in self._durations if start <= at < end)

    def _repeat(self) -> None:
        while not self._over.wait(PROBE_INTERVAL):
            before = time.thread_time()
            json.dumps(DOCUMENT)
            self._durations.append((time.monotonic(), time.thread_time() - before))

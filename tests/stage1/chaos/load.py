"""The load: short tasks, pushed into the queue without a pause."""

import random
import threading

from tests.support.journal import Journal
from tests.support.queue_client import QueueClient

SUBMIT_INTERVAL = 0.1
"""Seconds between two tasks."""
SHORT = (0, 0, 0.01, 0.05)
"""The run times of tasks in seconds."""


class Load:
    """Pushes `rate` tasks per second in its own thread, between `start` and `stop`."""

    def __init__(self, queue_client: QueueClient, journal: Journal, rate: float, rng: random.Random) -> None:
        self.pushed: list[str] = []
        self._desk, self._journal, self._rng = queue_client, journal, rng
        self._portion = max(1, round(rate * SUBMIT_INTERVAL))
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._push, name="load")

    def start(self) -> None:
        self._thread.start()

    def stop(self) -> list[str]:
        """Stop, and return the ids of all tasks."""
        self._stop.set()
        self._thread.join()
        return self.pushed

    def _push(self) -> None:
        while not self._stop.wait(SUBMIT_INTERVAL):
            contents = [self._journal.task(self._rng.choice(SHORT)) for _ in range(self._portion)]
            self.pushed += self._desk.push_many(contents)

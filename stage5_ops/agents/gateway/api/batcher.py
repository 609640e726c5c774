"""Batcher: a queue whose own few threads serve its items in batches, oldest first."""

import logging
import threading
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass

from common.clock import Clock

log = logging.getLogger("dts.gateway")


LARGEST_BATCH = 262_144
"""The most bytes in a batch, unless its first item alone is larger."""
IDLE = 60.0
"""After so many seconds without work, a thread ends."""


@dataclass(frozen=True, slots=True)
class Queued[T]:
    """An item with its size in bytes, and the monotonic time at which it was added."""

    item: T
    size: int
    since: float


@dataclass(frozen=True, slots=True)
class Pace:
    """How a Batcher forms its batches."""

    threads: int
    batch: int
    """The most items in a batch."""
    spacing: Callable[[], float]
    """Returns the fewest seconds from one batch to the next. A full batch does not wait for them."""
    delay: Callable[[], float] = lambda: 0.0
    """Returns how many seconds each item must wait now."""


class Batcher[T]:
    """Starts its threads when they are needed. Callers must bound what they add. Thread-safe."""

    def __init__(self, name: str, serve: Callable[[list[Queued[T]]], None], pace: Pace, clock: Clock) -> None:
        self._name = name
        self._serve = serve
        self._pace = pace
        self._clock = clock
        self._changed = threading.Condition(threading.Lock())
        self._queue: deque[Queued[T]] = deque()
        self._threads = 0
        self._serving = 0
        self._last_batch = float("-inf")
        self._stopped = False

    def __len__(self) -> int:
        return len(self._queue)

    def longest_wait(self) -> float:
        """Return for how many seconds the oldest item has waited."""
        with self._changed:
            return self._clock.monotonic() - self._queue[0].since if self._queue else 0.0

    def add(self, item: T, size: int = 0) -> None:
        """Never blocks."""
        with self._changed:
            self._queue.append(Queued(item, size, self._clock.monotonic()))
            if len(self._queue) in (1, self._pace.batch):
                self._wake_thread()

    def stop(self) -> None:
        """Let threads end as soon as they have no work. Later items are still served."""
        with self._changed:
            self._stopped = True
            self._changed.notify_all()

    def _wake_thread(self) -> None:
        if self._serving < self._threads:
            self._changed.notify()
        elif self._threads < self._pace.threads:
            threading.Thread(target=self._run, name=self._name, daemon=True).start()
            self._threads += 1

    def _run(self) -> None:
        while batch := self._next_batch():
            try:
                self._serve(batch)
            except Exception:
                log.exception("%s failed with an unexpected error", self._name)
            # The items must not stay in memory while this thread waits.
            del batch
            with self._changed:
                self._serving -= 1

    def _next_batch(self) -> list[Queued[T]]:
        """Wait until a batch is due. Returns an empty one if this thread should end."""
        with self._changed:
            while True:
                self._changed.wait_for(lambda: self._queue or self._stopped, IDLE)
                if not self._queue:
                    self._threads -= 1
                    return []
                left = self._due() - self._clock.monotonic()
                if left < 0.001:
                    return self._take_batch()
                self._changed.wait(left)

    def _due(self) -> float:
        due = self._queue[0].since + self._pace.delay()
        if len(self._queue) >= self._pace.batch:
            return due
        return max(due, self._last_batch + self._pace.spacing())

    def _take_batch(self) -> list[Queued[T]]:
        batch = [self._queue.popleft()]
        size = batch[0].size
        while self._queue and len(batch) < self._pace.batch:
            size += self._queue[0].size
            if size > LARGEST_BATCH:
                break
            batch.append(self._queue.popleft())
        self._last_batch = self._clock.monotonic()
        self._serving += 1
        if self._queue:
            self._wake_thread()
        return batch

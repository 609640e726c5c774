"""WorkerPool: keeps idle workers, limits their number, and ends those that are idle for too long."""

import threading
import time
from collections.abc import Callable, Hashable


class WorkerPool[W]:
    """Has at most `most` workers, unless more are busy at once. Thread-safe.

    Workers with equal keys can replace each other. `end` ends idle workers, and blocks until they are gone.
    """

    def __init__(self, most: int, idle_seconds: float, end: Callable[[list[W]], None]) -> None:
        self._most, self._idle_seconds, self._end = most, idle_seconds, end
        self._lock = threading.Lock()
        self._idle: list[tuple[Hashable, W, float]] = []
        """Key, worker, and the monotonic time at which it ends. The one that has waited longest comes first."""
        self._count = 0
        self._closed = threading.Event()
        self._janitor: threading.Thread | None = None

    def take(self, key: Hashable) -> W | None:
        """Return an idle worker with this key: the one used last, so that those that are not needed end."""
        with self._lock:
            for at in range(len(self._idle) - 1, -1, -1):
                if self._idle[at][0] == key:
                    return self._idle.pop(at)[1]
        return None

    def add(self) -> W | None:
        """Count a new worker. If there are too many, returns an idle one, which the caller must end first."""
        with self._lock:
            self._count += 1
            return self._idle.pop(0)[1] if self._count > self._most and self._idle else None

    def remove(self) -> None:
        """Count a worker that has ended, or did not start."""
        with self._lock:
            self._count -= 1

    def give_back(self, key: Hashable, worker: W) -> bool:
        """Keep a worker for the next call. If it returns False, the caller must end it."""
        with self._lock:
            if self._closed.is_set() or not (self._janitor or self._start_janitor()):
                return False
            self._idle.append((key, worker, time.monotonic() + self._idle_seconds))
            return True

    def close(self) -> None:
        """End the idle workers, and keep no more. Blocks until they are gone."""
        with self._lock:
            self._closed.set()
            janitor = self._janitor
        if janitor:
            janitor.join()

    def _start_janitor(self) -> bool:
        janitor = threading.Thread(target=self._end_idle, name="idle-workers", daemon=True)
        try:
            janitor.start()
        except RuntimeError:
            return False
        self._janitor = janitor
        return True

    def _end_idle(self) -> None:
        """End each idle worker when its time has come. Returns when none is idle."""
        while True:
            with self._lock:
                if not self._idle:
                    self._janitor = None
                    return
                now, closed = time.monotonic(), self._closed.is_set()
                wait = self._idle[0][2] - now
                due = [worker for _, worker, until in self._idle if closed or until <= now]
                del self._idle[: len(due)]
            if due:
                self._end(due)
            else:
                self._closed.wait(wait)

"""Internal. Keeps one team from taking all places of a task-api for requests that stay open."""

import threading
from collections import Counter
from collections.abc import Collection
from weakref import WeakKeyDictionary

_lock = threading.Lock()
_taken: WeakKeyDictionary[threading.Semaphore, Counter[str]] = WeakKeyDictionary()
"""For the places of each task-api, how many of them each project has."""


class ProjectStreams(threading.BoundedSemaphore):
    """The places for a caller with these projects. Thread-safe. It never waits for a place.

    A project gets another place only while it has fewer than are free. So the first team can take half of all places,
    the second a quarter, and so on. A caller with several projects counts for each of them.
    """

    def __init__(self, places: threading.Semaphore, projects: Collection[str]) -> None:
        super().__init__()
        self._places, self._projects = places, list(projects)

    def acquire(self, blocking: bool = False, timeout: float | None = None) -> bool:
        with _lock:
            taken = _taken.setdefault(self._places, Counter())
            free = self._places._value  # noqa: SLF001 - a semaphore has no public count
            if any(taken[project] >= free for project in self._projects) or not self._places.acquire(blocking=False):
                return False
            taken.update(self._projects)
            return True

    def release(self, n: int = 1) -> None:
        with _lock:
            _taken[self._places].subtract(self._projects * n)
            self._places.release(n)

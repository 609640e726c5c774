"""Keeps one team from taking all the slots that a task-api has for streams and long polls."""

import threading
from collections import Counter
from collections.abc import Collection
from weakref import WeakKeyDictionary

_lock = threading.Lock()
_taken: WeakKeyDictionary[threading.Semaphore, Counter[str]] = WeakKeyDictionary()
"""For the slots of each task-api, how many of them each project has."""


class ProjectStreams(threading.BoundedSemaphore):
    """The slots for a caller with these projects. Thread-safe. It never waits for a slot.

    A project gets another slot only while it has fewer than are free. So the first team can take half of all slots,
    the second a quarter, and so on. A caller with several projects counts for each of them.
    """

    def __init__(self, slots: threading.Semaphore, projects: Collection[str]) -> None:
        super().__init__()
        self._slots = slots
        self._projects = list(projects)

    def acquire(self, blocking: bool = False, timeout: float | None = None) -> bool:
        with _lock:
            taken = _taken.setdefault(self._slots, Counter())
            free = self._slots._value  # noqa: SLF001 - a semaphore has no public count
            if any(taken[project] >= free for project in self._projects):
                return False
            acquired = self._slots.acquire(blocking=False)
            if not acquired:
                return False
            taken.update(self._projects)
            return True

    def release(self, n: int = 1) -> None:
        with _lock:
            _taken[self._slots].subtract(self._projects * n)
            self._slots.release(n)

"""Internal. Keeps one team from occupying all request workers of a task-api."""

import threading
from collections.abc import Collection
from weakref import WeakKeyDictionary

PARTS = 4
"""A team gets one of so many parts of the workers. More would slow the others, because all share one interpreter."""

_lock = threading.Lock()
_shares: WeakKeyDictionary[threading.Semaphore, dict[frozenset[str], threading.Semaphore]] = WeakKeyDictionary()


class ProjectWorkers(threading.BoundedSemaphore):
    """The workers for a caller with these projects. Thread-safe. A request beyond their share waits without a worker.

    Callers have a common share only if they have the same projects. Otherwise a person in two teams would hold the
    workers of one team while waiting for those of the other.
    """

    def __init__(self, workers: threading.BoundedSemaphore, projects: Collection[str]) -> None:
        super().__init__()
        # A semaphore has no public size.
        share = threading.Semaphore(max(1, vars(workers)["_initial_value"] // PARTS))
        with _lock:
            self._workers, self._share = workers, _shares.setdefault(workers, {}).setdefault(frozenset(projects), share)

    def acquire(self, blocking: bool = True, timeout: float | None = None) -> bool:
        if self._share.acquire(blocking, timeout):
            if self._workers.acquire(blocking, timeout):
                return True
            self._share.release()
        return False

    __enter__ = acquire

    def release(self, n: int = 1) -> None:
        self._workers.release(n)
        self._share.release(n)

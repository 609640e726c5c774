"""Keeps one team from occupying all request workers of a task-api."""

import threading
from collections.abc import Collection
from weakref import WeakKeyDictionary

PARTS = 4
"""A team gets one of so many parts of the workers. More would slow the others, because all share one interpreter."""

_lock = threading.Lock()
# For the workers of each task-api, the share of each set of projects.
_shares: WeakKeyDictionary[threading.Semaphore, dict[frozenset[str], threading.Semaphore]] = WeakKeyDictionary()


class ProjectWorkers(threading.BoundedSemaphore):
    """The workers for a caller with these projects. Thread-safe. A request beyond their share waits without a worker.

    Callers have a common share only if they have the same projects. Otherwise a person in two teams would hold the
    workers of one team while waiting for those of the other.
    """

    def __init__(self, workers: threading.BoundedSemaphore, projects: Collection[str]) -> None:
        super().__init__()
        # A semaphore has no public size.
        total = vars(workers)["_initial_value"]
        new_share = threading.Semaphore(max(1, total // PARTS))
        self._workers = workers
        with _lock:
            shares = _shares.setdefault(workers, {})
            self._share = shares.setdefault(frozenset(projects), new_share)

    def acquire(self, blocking: bool = True, timeout: float | None = None) -> bool:
        if not self._share.acquire(blocking, timeout):
            return False
        if not self._workers.acquire(blocking, timeout):
            self._share.release()
            return False
        return True

    # Semaphore binds `__enter__` to its own `acquire`, so `with` would bypass the method above.
    __enter__ = acquire

    def release(self, n: int = 1) -> None:
        self._workers.release(n)
        self._share.release(n)

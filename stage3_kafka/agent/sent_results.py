"""SentResults: keeps sent results until they are stored, because the bus can lose them. Internal."""

import threading
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from common.clock import Clock
from common.domain.attempt import FinishedAttempt
from stage1_mvp.agent.safety.spool import Spool

AttemptKey = tuple[str, int]
"""The id of a task, and the number of its attempt."""


@dataclass(frozen=True, slots=True)
class SentResult:
    """A result on the bus, and how often it was lost there."""

    finished: FinishedAttempt
    update_number: int
    """It was last sent in the status update with this number, or in an earlier one."""
    first_sent_at: float
    resends: int


@dataclass
class _File:
    spool: Spool
    unstored: set[AttemptKey] = field(default_factory=set)


class SentResults:
    """The results in memory, and in two spool files for the next boot. Thread-safe.

    A busy agent always has some results on their way, so a single file could never be emptied. New results go to one
    file until all those in the other one are stored.

    Their number is bounded: a task takes up a slot of its agent, as the leader counts them, until its result is stored.
    """

    def __init__(self, directory: Path, boot_id: str, clock: Clock) -> None:
        self._clock = clock
        self._lock = threading.Lock()
        self._results: dict[AttemptKey, SentResult] = {}
        self._files = [_File(Spool(directory, f"{boot_id}.{name}")) for name in "ab"]
        """The older file, and the newer one."""
        self._closed = False
        self.first_added = threading.Event()

    def add(self, results: Sequence[FinishedAttempt], update_number: int) -> None:
        """Keep results that were sent in status updates up to this number."""
        now = self._clock.monotonic()
        with self._lock:
            if not self._results:
                self.first_added.set()
            newer = self._files[-1]
            newer.spool.append(results)
            if self._closed:
                # A thread of an abandoned boot is late. The next boot can't read the file while it is locked.
                newer.spool.close()
            for finished in results:
                key = (finished.task.task_id, finished.task.attempt)
                newer.unstored.add(key)
                if earlier := self._results.get(key):
                    self._results[key] = SentResult(finished, update_number, earlier.first_sent_at, earlier.resends + 1)
                else:
                    self._results[key] = SentResult(finished, update_number, now, 0)

    def all(self) -> dict[AttemptKey, SentResult]:
        with self._lock:
            return dict(self._results)

    def remove(self, keys: Iterable[AttemptKey]) -> None:
        """Forget these results, and empty the files that have no others."""
        with self._lock:
            for key in keys:
                del self._results[key]
            for file in self._files:
                file.unstored.intersection_update(self._results)
                if not file.unstored:
                    file.spool.mark_all_stored()
                    file.spool.truncate_if_all_stored()
            if not self._files[0].unstored:
                self._files.reverse()

    def close(self) -> None:
        """Leave the remaining results on disk for the next boot."""
        with self._lock:
            self._closed = True
            for file in self._files:
                file.spool.close()

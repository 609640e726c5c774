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
class _SpoolFile:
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
        self._files = [_SpoolFile(Spool(directory, f"{boot_id}.{name}")) for name in "ab"]
        """The older file, and the newer one."""
        self._closed = False
        self.first_added = threading.Event()

    def add(self, results: Sequence[FinishedAttempt], update_number: int) -> None:
        """Keep sent results in memory and on disk. `update_number` is the last status update that carried them."""
        now = self._clock.monotonic()
        with self._lock:
            if not self._results:
                self.first_added.set()
            newer_file = self._files[-1]
            newer_file.spool.append(results)
            if self._closed:
                # Appending after `close` has locked the file again, and then the next boot could not read it.
                newer_file.spool.close()
            for finished in results:
                key = (finished.task.task_id, finished.task.attempt)
                newer_file.unstored.add(key)
                earlier = self._results.get(key)
                if earlier:
                    self._results[key] = SentResult(finished, update_number, earlier.first_sent_at, earlier.resends + 1)
                else:
                    self._results[key] = SentResult(finished, update_number, first_sent_at=now, resends=0)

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
            older_file = self._files[0]
            if not older_file.unstored:
                # New results go to the empty file, so that the other one can be emptied next.
                self._files.reverse()

    def close(self) -> None:
        """Leave the remaining results on disk for the next boot."""
        with self._lock:
            self._closed = True
            for file in self._files:
                file.spool.close()

"""SentResults: keeps sent results until they are stored, because the bus can lose them.

They are kept in memory, to be sent again, and in spool files: files on disk that the agent reads after a crash.
"""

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
    pending_keys: set[AttemptKey] = field(default_factory=set)
    """The attempts in this file whose results have not reached the store yet."""


class SentResults:
    """The results in memory, and in two spool files for the next boot. Thread-safe.

    A busy agent always has some results on their way, so a single file could never be emptied. New results go to one
    file until all those in the other one are stored.

    Their number is bounded: a task takes up a slot of its agent, as the leader counts them, until its result is stored.
    """

    def __init__(self, directory: Path, boot_id: str, clock: Clock) -> None:
        """Set up an empty list of sent results, with two files in `directory` that keep them across a restart.

        The files are named after `boot_id`, the id of this run of the agent. A busy agent could never empty a single
        file, so the two take turns: one gets the new results, while the results in the other are being stored.
        """
        self._clock = clock
        self._lock = threading.Lock()
        self._results: dict[AttemptKey, SentResult] = {}
        older_file = _SpoolFile(Spool(directory, f"{boot_id}.a"))
        newer_file = _SpoolFile(Spool(directory, f"{boot_id}.b"))
        self._files = [older_file, newer_file]
        self._closed = False
        self.became_nonempty = threading.Event()
        """Set when a result is added to an empty list. It wakes the service that resends lost results."""

    def add(self, results: Sequence[FinishedAttempt], update_number: int) -> None:
        """Keep sent results in memory and on disk, so that they can be sent again if the bus loses them.

        `update_number` is the last status update that carried them.
        """
        now = self._clock.monotonic()
        with self._lock:
            if not self._results:
                self.became_nonempty.set()
            newer_file = self._files[-1]
            newer_file.spool.append(results)
            if self._closed:
                # `append` has reopened and locked the file. Unlock it, so that the agent can read it after a restart.
                newer_file.spool.close()
            for finished in results:
                key = (finished.task.task_id, finished.task.attempt)
                newer_file.pending_keys.add(key)
                earlier = self._results.get(key)
                if earlier:
                    self._results[key] = SentResult(finished, update_number, earlier.first_sent_at, earlier.resends + 1)
                else:
                    self._results[key] = SentResult(finished, update_number, first_sent_at=now, resends=0)

    def all(self) -> dict[AttemptKey, SentResult]:
        with self._lock:
            return dict(self._results)

    def remove(self, keys: Iterable[AttemptKey]) -> None:
        """Forget these results, and free the disk space that is no longer needed."""
        with self._lock:
            for key in keys:
                del self._results[key]
            self._truncate_unneeded_files()
            self._rotate_files()

    def _truncate_unneeded_files(self) -> None:
        """Empty each spool file once all its results have reached the store (Redis)."""
        for file in self._files:
            # `_results` has only the results that still wait for the store.
            file.pending_keys.intersection_update(self._results)
            if not file.pending_keys:
                file.spool.mark_all_stored()
                file.spool.truncate_if_all_stored()

    def _rotate_files(self) -> None:
        """Write new results to the older file once it is empty, so that the other file can become empty, too."""
        older_file, newer_file = self._files
        if not older_file.pending_keys:
            self._files = [newer_file, older_file]

    def close(self) -> None:
        """Leave the remaining results on disk, so that the agent sends them again after a restart."""
        with self._lock:
            self._closed = True
            for file in self._files:
                file.spool.close()

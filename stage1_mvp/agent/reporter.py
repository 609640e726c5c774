"""Reports the results of an agent's tasks, and keeps them until they are stored.

This is the last `hset` of tiny_agent.py in three steps: the Spooler writes a result to disk, the ResultSender sends the
result until that succeeds, and StoreReport writes it to Redis. batching.py calls these three classes with many results
at once.

The spool is the file with the results that are not stored yet. The outbox holds the same results in memory. A
`failpoint` does nothing, except in tests that crash the process there.
"""

import logging
import threading
from collections.abc import Callable, Iterable, Sequence
from itertools import chain
from typing import TYPE_CHECKING, TypeVar

from common.contracts import Report
from common.domain.attempt import Attempt, FinishedAttempt, LogChunk
from common.domain.result import Result
from common.domain.status import Answer, Status
from common.domain.task import Task
from common.process.failpoints import failpoint
from common.process.logs import log_by_outcome, task_fields
from common.process.service import SLEEP_UNTIL_WOKEN, Service
from stage1_mvp.agent.outbox import MAX_COMMAND_CHARACTERS, Outbox, chunk_length, split_by_size
from stage1_mvp.agent.running_tasks import RunningAttempt, RunningAttempts
from stage1_mvp.agent.safety.spool import Spool

if TYPE_CHECKING:
    from common.store.core import CoreStore

log = logging.getLogger("dts.reporter")

T = TypeVar("T")
TRUNCATE_INTERVAL = 0.3
"""Seconds between two steps of the Spooler."""
EMPTY_OUTBOX_TIMEOUT = 0.05
"""Seconds that the Spooler waits for the outbox to become empty if the spool file is large, so that it can empty the
file.
"""


class Spooler(Service):
    """Writes results to disk before it adds them to the outbox, so that no crash loses them.

    The Spooler never calls the store, because the store may accept a request and never answer it.
    """

    name = "spooler"

    def __init__(self, running_attempts: RunningAttempts, spool: Spool, outbox: Outbox) -> None:
        self._running_attempts = running_attempts
        self._spool = spool
        self._outbox = outbox
        self._lock = threading.Lock()
        self.wakeup = threading.Event()

    def write_results(self) -> None:
        """Write the results of ended attempts to disk, and add them to the outbox. Thread-safe."""
        with self._lock:
            self._spool_results(self._running_attempts.take_ended_attempts())
        # Other threads may have left their results to this one while it held the lock.
        self.try_write_results()

    def _spool_results(self, ended: Sequence[tuple[RunningAttempt, Result]]) -> None:
        """Append results to the spool, and empty it when all earlier ones are stored. The caller holds the lock."""
        timeout = EMPTY_OUTBOX_TIMEOUT if self._spool.is_oversized else 0
        # Only the thread that holds the lock adds results. So if the outbox is empty now, all results in the file are
        # stored.
        if self._outbox.wait_until_empty(timeout):
            self._spool.mark_all_stored()
        if not ended:
            self._spool.truncate_if_all_stored()
            return
        failpoint("task-ended")
        results = {attempt: self._outbox.build_finished_attempt(attempt, result) for attempt, result in ended}
        self._spool.append(list(results.values()))
        # (3) The results are on disk. If the agent dies here, its next boot reports them.
        self._outbox.add_results(results)

    def try_write_results(self) -> None:
        """Like `write_results`, but return at once if another thread is writing.

        That thread then writes the new results too.
        """
        while self._running_attempts.has_ended_attempts():
            acquired = self._lock.acquire(blocking=False)
            if not acquired:
                return
            try:
                self._spool_results(self._running_attempts.take_ended_attempts())
            finally:
                self._lock.release()

    def step(self) -> float:
        # Check this before `write_results`, so that `write_results` empties the file before the service sleeps.
        may_sleep = self._running_attempts.may_sleep(self.wakeup)
        self.write_results()
        return SLEEP_UNTIL_WOKEN if may_sleep else TRUNCATE_INTERVAL

    def close(self) -> None:
        with self._lock:
            self._spool_results(self._running_attempts.take_ended_attempts())
            self._spool.close()

    def after_crash(self) -> None:
        # The next boot reads the file only after it is unlocked.
        with self._lock:
            self._spool.close()


class ResultSender:
    """Internal. Sends results, and only then removes them from the outbox. After an error they are sent again."""

    def __init__(self, running_attempts: RunningAttempts, report: Report, outbox: Outbox) -> None:
        self._running_attempts = running_attempts
        self._report = report
        self._outbox = outbox

    def send_all(self) -> None:
        """Report all results in the outbox. Raises Unavailable."""
        for batch in self._outbox.result_batches():
            self.send(batch, self._report.finished)

    def send(
        self, results: Sequence[tuple[RunningAttempt, FinishedAttempt]], send: Callable[[Sequence[FinishedAttempt]], T]
    ) -> T:
        """Report these results by calling `send`, and return its answer."""
        failpoint("end-spooled")
        reply = send([finished for _, finished in results])
        failpoint("end-reported")
        attempts = [attempt for attempt, _ in results]
        self._outbox.remove_results(attempts)
        self._running_attempts.remove(attempts)
        return reply


class StoreReport:
    """A Report that writes directly to the store (stages 1 and 2)."""

    def __init__(self, store: "CoreStore", agent: str) -> None:
        self._store = store
        self._agent = agent

    def started(self, attempts: Sequence[tuple[Task | Attempt, float]]) -> None:
        """Do nothing: the store has recorded the start when it allowed the attempt to start."""

    def returned(self, attempts: Sequence[Task | Attempt]) -> None:
        for task, answer, new_status in self._store.release_unstarted(attempts, self._agent):
            if answer is Answer.OK:
                log.info("returned: now %s", new_status, extra={"task_id": task.task_id, "attempt": task.attempt})

    def logs(self, chunks: Sequence[LogChunk]) -> None:
        pieces = chain.from_iterable(chunk.pieces(MAX_COMMAND_CHARACTERS) for chunk in chunks)
        for batch in split_by_size(pieces, chunk_length, MAX_COMMAND_CHARACTERS):
            self._store.log(batch, self._agent)

    def finished(self, ends: Sequence[FinishedAttempt]) -> None:
        """Store results. Long output is stored before its result, so that an ended task has all its output."""
        long_logs = []
        short_results = []
        for finished in ends:
            if chunk_length(finished.log) > MAX_COMMAND_CHARACTERS:
                long_logs.append(finished.log)
                short_results.append(finished.without_log())
            else:
                short_results.append(finished)
        if long_logs:
            self.logs(long_logs)
        outcomes = self._store.report(short_results, self._agent)
        log_report_outcomes(short_results, outcomes)


def log_report_outcomes(results: Sequence[FinishedAttempt], outcomes: Sequence[tuple[Answer, Status | None]]) -> None:
    """Log the store's answer to each of these results."""
    if log.isEnabledFor(logging.INFO):
        log_by_outcome(log, "reported", stored_result_log_entries(results, outcomes))
    for finished, (answer, status) in zip(results, outcomes, strict=True):
        if answer not in (Answer.OK, Answer.SAME):
            # Another attempt has begun, or the task was cancelled. This result does not count.
            log_fields = task_fields([(finished.task.task_id, finished.task.attempt)])
            log.warning("report refused: %s, the task is %s", answer, status, extra=log_fields)


def stored_result_log_entries(
    results: Iterable[FinishedAttempt], store_outcomes: Iterable[tuple[Answer, Status | None]]
) -> list[tuple[str, str, int]]:
    """Return (outcome, task id, attempt) of each stored result, for log_by_outcome."""
    outcomes = []
    for finished, (answer, status) in zip(results, store_outcomes, strict=True):
        if answer is not Answer.OK:
            continue
        outcome: str = finished.result.status
        # The task's status can differ from its attempt's: a failed attempt with retries left makes it PENDING.
        if status != finished.result.status:
            outcome = f"{finished.result.status}, now {status}"
        outcomes.append((outcome, finished.task.task_id, finished.task.attempt))
    return outcomes

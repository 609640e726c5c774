"""StoreReport: writes an agent's reports directly to Redis, and logs what became of them."""

import logging
from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING

from common.domain.attempt import Attempt, FinishedAttempt, LogChunk
from common.domain.status import Answer, Status
from common.domain.task import Task
from common.process.logs import log_by_outcome, task_fields
from stage1_mvp.agent.batches import MAX_BATCH_BYTES, chunk_bytes, output_batches

if TYPE_CHECKING:
    from common.store.core import CoreStore

log = logging.getLogger("dts.reporter")


class StoreReport:
    """A Report that writes directly to the store (stages 1 and 2)."""

    def __init__(self, store: CoreStore, agent: str) -> None:
        self._store = store
        self._agent = agent

    def started(self, attempts: Sequence[tuple[Task | Attempt, float]]) -> None:
        """Do nothing: the store has recorded the start when it allowed the attempt to start."""

    def returned(self, attempts: Sequence[Task | Attempt]) -> None:
        """Make tasks PENDING again that this agent will not start."""
        for task, answer, new_status in self._store.release_unstarted(attempts, self._agent):
            if answer is Answer.OK:
                log.info("returned: now %s", new_status, extra={"task_id": task.task_id, "attempt": task.attempt})

    def logs(self, chunks: Sequence[LogChunk]) -> None:
        """Store output, in commands that are small enough to be answered in time."""
        for batch in output_batches(chunks):
            self._store.log(batch, self._agent)

    def finished(self, results: Sequence[FinishedAttempt]) -> None:
        """Store results. Long output is stored before its result, so that an ended task has all its output."""
        long_logs = []
        short_results = []
        for finished in results:
            if chunk_bytes(finished.log) > MAX_BATCH_BYTES:
                long_logs.append(finished.log)
                short_results.append(finished.without_log())
            else:
                short_results.append(finished)
        if long_logs:
            self.logs(long_logs)
        outcomes = self._store.report(short_results, self._agent)
        log_report_outcomes(short_results, outcomes)


def log_report_outcomes(results: Sequence[FinishedAttempt], outcomes: Sequence[tuple[Answer, Status | None]]) -> None:
    """Log which of these results the store has accepted, and warn of those that it has refused."""
    if log.isEnabledFor(logging.INFO):
        # Log one line for all tasks with the same outcome, not one for each task.
        log_by_outcome(log, "reported", stored_result_log_entries(results, outcomes))
    for finished, (answer, status) in zip(results, outcomes, strict=True):
        # `answer` is the store's reply. SAME means that it already had this result.
        if answer not in (Answer.OK, Answer.SAME):
            # Another attempt has begun, or the task was cancelled. This result does not count.
            log_fields = task_fields([(finished.task.task_id, finished.task.attempt)])
            log.warning("report refused: %s, the task is %s", answer, status, extra=log_fields)


def stored_result_log_entries(
    results: Iterable[FinishedAttempt], store_outcomes: Iterable[tuple[Answer, Status | None]]
) -> list[tuple[str, str, int]]:
    """Return (outcome, task id, attempt number) for the log, for each result that the store has accepted.

    The outcome is a text like "SUCCESS", or "FAILED, now PENDING" if the task will be retried.
    """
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

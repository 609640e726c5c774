"""TaskInbox: without a scheduler, the agent takes ready tasks itself.

The agent claims tasks, and Redis grants them: it makes them RUNNING for this boot.
"""

import logging
import threading
from collections.abc import Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING

from common.clock import Clock
from common.domain.attempt import Attempt, FinishedAttempt
from common.domain.status import Answer, Status
from common.domain.task import Task
from common.process.failpoints import failpoint
from common.store import SCRIPT_BATCH_SIZE
from stage1_mvp.agent.reporter import Reporter
from stage1_mvp.agent.store_report import log_report_outcomes

if TYPE_CHECKING:
    from common.store.core import CoreStore

log = logging.getLogger("dts.inbox")

LOST_GRANT_CHECK_INTERVAL = 2.0
"""Seconds between two searches for tasks that Redis gave to this agent in a reply that never arrived."""
YIELD_SECONDS = 0.001
"""Seconds for which the claiming thread pauses before its next claim if the queue is empty.

The pause leaves the processor to the tasks that were just claimed, and a short task sends its result in that time.
Without the pause, the two threads would take turns and delay the result.
"""


class TaskInbox:
    """Claims ready tasks for one boot.

    If no task is ready, the claim waits in Redis for a wake-up signal. Redis then grants the new tasks at once.

    The client of `store` must be a blocking one, which never repeats a command: a repeated claim would grant tasks that
    nobody runs.

    While tasks wait in the queue, the agent claims another task whenever one ends. That claim also carries the results
    of `reporter` to Redis, which saves a round trip. Only the thread that calls `take` ever claims.
    """

    def __init__(
        self,
        store: "CoreStore",
        agent: str,
        boot_id: str,
        *,
        in_flight: Callable[[], set[Attempt]],
        clock: Clock,
        reporter: Reporter | None = None,
    ) -> None:
        self._store = store
        self._agent = agent
        self._boot_id = boot_id
        self._in_flight = in_flight
        self._clock = clock
        self._reporter = reporter
        self._next_lost_grant_check = 0.0
        self._queue_was_empty = False

    def take(self, limit: int, timeout: float) -> Sequence[Task]:
        """Claim up to `limit` ready tasks from Redis. Waits up to `timeout` seconds if the queue is empty."""
        if self._clock.monotonic() >= self._next_lost_grant_check:
            self._recover_lost_grants()
            self._next_lost_grant_check = self._clock.monotonic() + LOST_GRANT_CHECK_INTERVAL
        if self._queue_was_empty:
            # The previous claim emptied the queue, so this one is not urgent. Let the claimed tasks start first.
            self._pause_for_starting_tasks()
        try:
            granted = self._claim(min(limit, SCRIPT_BATCH_SIZE), timeout)
        except Exception:
            # Redis may have granted tasks although no reply arrived, so the next call searches for them.
            self._next_lost_grant_check = 0.0
            self._queue_was_empty = False
            raise
        # `_claim` has just updated `_queue_was_empty`. If tasks are still queued, the next claim follows soon.
        # Results are then sent along with that claim, which saves a round trip.
        self._set_piggybacking(enabled=not self._queue_was_empty)
        return granted

    def _pause_for_starting_tasks(self) -> None:
        """Sleep for a moment, so that the tasks that were just claimed get the processor first."""
        self._clock.wait(threading.Event(), YIELD_SECONDS)

    def _claim(self, limit: int, timeout: float) -> list[Task]:
        """Claim up to `limit` tasks. If possible, the same request reports the waiting results."""
        if self._reporter and self._reporter.piggybacking:
            report_and_claim = partial(self._report_and_claim, limit=limit)
            tasks = self._reporter.piggyback_results(report_and_claim)
            # None means that no request was sent, for example because there were no results.
            if tasks is not None:
                return tasks
        # The claim below may block, so results must not wait for it.
        self._set_piggybacking(enabled=False)
        # Block only if the last claim has emptied the queue. Otherwise tasks are probably ready.
        block_seconds = timeout if self._queue_was_empty else 0
        granted = self._store.claim(self._agent, self._boot_id, limit, wait=block_seconds)
        return self._accept_grant(granted, limit)

    def _report_and_claim(self, results: Sequence[FinishedAttempt], limit: int) -> list[Task]:
        """Store these results and claim up to `limit` new tasks, in one request to Redis."""
        outcomes, granted = self._store.report_and_claim(results, self._agent, self._boot_id, limit)
        log_report_outcomes(results, outcomes)
        return self._accept_grant(granted, limit)

    def _accept_grant(self, granted: list[Task] | None, limit: int) -> list[Task]:
        """Handle Redis's reply to a claim for `limit` tasks. Returns the `granted` tasks that are new to the agent."""
        if granted is None:
            # Redis has refused the claim, because the agent's lease has expired. Another thread handles that.
            granted = []
        # Redis returns fewer tasks than requested only if the queue has no more.
        self._queue_was_empty = len(granted) < limit
        if granted:
            failpoint("start-granted")
        # After a crash, Redis may have lost the last second of writes, and may grant an attempt that still runs here.
        in_flight = self._in_flight()
        return [task for task in granted if Attempt.of(task) not in in_flight]

    def _set_piggybacking(self, *, enabled: bool) -> None:
        """Choose whether results wait to be sent along with the next claim. If not, report those that have waited."""
        if self._reporter and self._reporter.piggybacking != enabled:
            self._reporter.piggybacking = enabled
            if not enabled:
                self._reporter.report_results()

    def _recover_lost_grants(self) -> None:
        """Requeue tasks that Redis gave to this agent in a reply that never arrived.

        Such a task is RUNNING on this agent according to the store, but the agent has no attempt of it.
        """
        # Read the agent's attempts before the store. In the other order, a task that ends in between would look lost.
        # No reply is still on its way, because only this thread claims tasks.
        in_flight_ids = {attempt.task_id for attempt in self._in_flight()}
        # A task is skipped while the agent has any attempt of it. A later call checks that task again.
        tasks = self._store.in_flight_tasks(self._agent, limit=100_000, exclude=in_flight_ids)
        lost = [task for task in tasks if task.status is Status.RUNNING and task.boot == self._boot_id]
        requeue_lost_grants(self._store, lost, self._agent)


def requeue_lost_grants(store: "CoreStore", tasks: Sequence[Task], agent: str) -> None:
    """Requeue tasks that Redis gave to this agent in a reply that never arrived.

    Each task gets a new attempt, because the granted attempt may have run already: when Redis crashes, it loses the
    last second of writes, which may include the result.
    """
    outcomes = store.requeue(tasks, "STUCK", agent)
    for task, (answer, new_status) in zip(tasks, outcomes, strict=True):
        if answer is Answer.OK:
            log.warning(
                "requeued, because the answer that granted it was lost: now %s",
                new_status,
                extra={"task_id": task.task_id, "attempt": task.attempt},
            )

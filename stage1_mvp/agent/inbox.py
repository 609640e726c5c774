"""TaskInbox: without a scheduler, the agent takes ready tasks itself."""

import logging
import threading
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from common.clock import Clock
from common.domain.attempt import Attempt, FinishedAttempt
from common.domain.status import Answer, Status
from common.domain.task import Task
from common.process.failpoints import failpoint
from common.store import BATCH
from stage1_mvp.agent.batching import Reporter
from stage1_mvp.agent.reporter import log_answers

if TYPE_CHECKING:
    from common.store.tasks import TaskStore

log = logging.getLogger("dts.inbox")

POLL_INTERVAL = 2.0
"""Seconds between two searches for tasks that Redis gave to this agent in an answer that never arrived."""
HEAD_START = 0.001
"""Seconds that this thread leaves the processor to the tasks that it has just claimed, if no others are ready.

A short one has sent its result by then. Otherwise the two threads would take turns, and delay that.
"""


class TaskInbox:
    """Claims ready tasks for one boot. If there are none, Redis waits for the bell, a list that gets an entry with each
    new task, and then gives the tasks at once.

    The client of `store` must be a blocking one, which never repeats a command: a repeated claim would grant tasks that
    nobody runs. `held` returns the attempts that the agent runs or has not reported yet.

    While tasks wait in the queue, each end is followed by a claim. That claim also brings the results of `reporter` to
    Redis, which saves a round trip. Only the thread that calls `take` ever claims.
    """

    def __init__(
        self,
        store: "TaskStore",
        agent: str,
        boot: str,
        *,
        held: Callable[[], set[Attempt]],
        clock: Clock,
        reporter: Reporter | None = None,
    ) -> None:
        self._store, self._agent, self._boot, self._held = store, agent, boot, held
        self._clock, self._reporter = clock, reporter
        self._check_at = 0.0
        self._queue_empty = False

    def take(self, limit: int, timeout: float) -> Sequence[Task]:
        if self._clock.monotonic() >= self._check_at:
            self._check_store()
            self._check_at = self._clock.monotonic() + POLL_INTERVAL
        if self._queue_empty:
            self._clock.wait(threading.Event(), HEAD_START)
        # A claim gives no more, and fewer tasks than were asked for mean that the queue is empty.
        limit = min(limit, BATCH)
        try:
            granted = None
            if self._reporter and self._reporter.claim_follows:
                granted = self._reporter.deliver_by(lambda ends: self._exchange(ends, limit))
            if granted is None:
                self._let_results_wait(waiting=False)
                wait = timeout if self._queue_empty else 0
                granted = self._new(self._store.claim(self._agent, self._boot, limit, wait=wait), limit)
        except Exception:
            self._check_at, self._queue_empty = 0.0, False
            raise
        self._let_results_wait(waiting=not self._queue_empty)
        return granted

    def _exchange(self, ends: Sequence[FinishedAttempt], limit: int) -> list[Task]:
        answers, granted = self._store.exchange(ends, self._agent, self._boot, limit)
        log_answers(ends, answers)
        return self._new(granted, limit)

    def _new(self, granted: list[Task] | None, limit: int) -> list[Task]:
        """Return those of the granted tasks that are to start."""
        self._queue_empty = len(granted or []) < limit
        if granted:
            failpoint("start-granted")
        # If the lease is over, the answer is None, and the service that keeps the lease ends this boot.
        # After a crash, Redis may have lost the last second of writes, and grant a task that still runs here.
        held = self._held()
        return [task for task in granted or [] if Attempt.of(task) not in held]

    def _let_results_wait(self, *, waiting: bool) -> None:
        """Let results wait for the next claim, or report those that have waited."""
        if self._reporter and self._reporter.claim_follows != waiting:
            self._reporter.claim_follows = waiting
            if not waiting:
                self._reporter.deliver()

    def _check_store(self) -> None:
        """Requeue tasks that are RUNNING here according to the store, but that the agent does not have."""
        # Read what the agent holds before the store, so that a task that ends in between still counts as held. No claim
        # is under way, because this is the thread that claims.
        # A later attempt of a task that it still holds is found when that has been reported.
        tasks = self._store.with_agent(self._agent, limit=100_000, but={one.task_id for one in self._held()})
        running = [task for task in tasks if task.status is Status.RUNNING and task.boot == self._boot]
        requeue_unknown(self._store, running, self._agent)


def requeue_unknown(store: "TaskStore", tasks: Sequence[Task], agent: str) -> None:
    """Requeue tasks that Redis gave to this agent in an answer that never arrived.

    They get a new attempt. This one may have run already: Redis loses the last second of writes when it crashes, and
    with it perhaps the result.
    """
    for task, (answer, after) in zip(tasks, store.requeue(tasks, "STUCK", agent), strict=True):
        if answer is Answer.OK:
            log.warning(
                "requeued, because the answer that granted it was lost: now %s",
                after,
                extra={"task_id": task.task_id, "attempt": task.attempt},
            )

"""Assigner: gives ready tasks to agents. It stores each assignment before sending it, so that no assignment is lost.

`_assign` is `assign` of tiny/scheduler.py. batching.py decides when `_assign` is called, and with how many tasks.
"""

import logging
from collections.abc import Callable, Iterable, Sequence
from itertools import groupby

from common.clock import Clock
from common.contracts import Dispatches
from common.domain.attempt import Attempt
from common.domain.messages import Dispatch
from common.domain.status import Answer
from common.domain.task import Task
from common.domain.term import Term
from common.process.failpoints import failpoint
from common.process.logs import task_fields
from common.process.service import Service
from common.startup.waker import Work
from common.store.assign import Assignment
from common.store.tasks import TaskStore
from stage2_zk.scheduler.batching import ReadyBatches
from stage2_zk.scheduler.placement import Placement

log = logging.getLogger("dts.assigner")


class Assigner(Service):
    """Assigns ready tasks while its term lasts. `wait_for_wakeup` waits until a task is ready."""

    name = "assigner"

    def __init__(
        self,
        store: TaskStore,
        dispatches: Dispatches,
        term: Term,
        *,
        placement: Placement,
        wait_for_wakeup: Callable[[float], bool],
        clock: Clock,
        on_assigned: Callable[[], None] = lambda: None,
        activity: Work | None = None,
    ) -> None:
        """`on_assigned` is called whenever agents may have got tasks. `activity.stir` is called when the bell rings."""
        self._store = store
        self._dispatches = dispatches
        self._term = term
        self._placement = placement
        self._on_assigned = on_assigned
        self.batches = ReadyBatches(
            store, term, placement, wait_for_wakeup=wait_for_wakeup, clock=clock, activity=activity
        )
        self._unsent: list[Attempt] = []
        """Attempts that are stored, but not sent to their agents yet."""

    def step(self) -> float:
        self._send_dispatches()  # in case the last step could not send its assignments
        return self.batches.offer_next(self._assign, interruptible=bool(self.interrupt))

    def _assign(self, ready_tasks: Sequence[Task]) -> list[Answer]:
        """Choose agents for these tasks, store the choice, then send it. Returns the answers of the store."""
        assignments, deferrals = self._placement.choose_agents(ready_tasks)
        self.batches.store_deferrals(deferrals)
        if not assignments:
            return []
        answers = self._store_assignments(assignments)
        # If the leader dies here, the store has the assignments, and the next leader's StuckTaskScan sends them.
        self._send_dispatches()
        return answers

    def _store_assignments(self, assignments: Sequence[Assignment]) -> list[Answer]:
        """Make the tasks SCHEDULED. The store refuses that if a leader with a newer epoch exists."""
        failpoint("agent-chosen")
        try:
            outcomes = self._store.assign(assignments, self._term.leader, self._term.epoch)
        finally:
            # Also after an error, because the store may have made the change and only its answer may be lost.
            self._on_assigned()
        failpoint("assignment-stored")
        answers = [answer for answer, _ in outcomes]
        self._placement.record_refusals(assignments, answers)
        if Answer.FENCED in answers:
            # Either this term or an agent's lease has ended. A command without tasks checks the epoch alone.
            self._term.check([self._store.defer([], self._term.leader, self._term.epoch)])
        self._unsent = [
            Attempt(assignment.task_id, attempt, assignment.agent, assignment.boot_id)
            for assignment, (answer, attempt) in zip(assignments, outcomes, strict=True)
            if answer.done
        ]
        self._log_attempts(logging.DEBUG, "assigned", self._unsent)
        return answers

    def _send_dispatches(self) -> None:
        """Send each agent one message with its new attempts."""
        if not self._unsent:
            return
        attempts = sorted(self._unsent, key=_agent_and_boot_id)
        dispatches = []
        for (agent, boot_id), agent_attempts in groupby(attempts, key=_agent_and_boot_id):
            tasks = [(attempt.task_id, attempt.attempt) for attempt in agent_attempts]
            dispatches.append(Dispatch(agent, boot_id, tasks))
        self._dispatches.publish(dispatches)
        failpoint("assignment-sent")
        for agent, agent_attempts in groupby(attempts, key=lambda attempt: attempt.agent):
            self._log_attempts(logging.INFO, "dispatched", agent_attempts, agent=agent)
        self._unsent = []
        failpoint("assignment-logged")
        self.batches.mark_dispatched_later(attempts)

    def _log_attempts(self, level: int, event: str, attempts: Iterable[Attempt], **extra_fields: str) -> None:
        if log.isEnabledFor(level):
            log.log(level, event, extra=task_fields(attempts, epoch=self._term.epoch, **extra_fields))


def _agent_and_boot_id(attempt: Attempt) -> tuple[str, str]:
    return attempt.agent, attempt.boot

"""Parking: keeps tasks that no agent can take out of the queue, and wakes as many as can start. Internal.

Tasks with equal requirements wait in one line, in the order of the queue. To wake a task is to put it back into the
queue. A line is open while an agent fits it.
ParkedTaskScan finds out which lines are open, and the assigner calls `unpark` before it reads the queue.
"""

from collections.abc import Sequence

from common.domain.task import Task
from common.domain.term import Term
from common.store.assign import Deferral, WakeRequest
from common.store.tasks import TaskStore
from common.strategies.pool import Requirements
from stage2_zk.scheduler.placement import Placement, requirements_digest


class Parking:
    """Only the assigner's thread may use it, except for `mark_placeable`. Its methods raise Unavailable."""

    def __init__(self, store: TaskStore, term: Term, placement: Placement) -> None:
        self._store = store
        self._term = term
        self._placement = placement
        self._open: dict[str, Requirements] = {}
        self.unparked_count = 0
        """How many tasks `unpark` has put into the queue so far."""

    def park(self, deferrals: Sequence[Deferral]) -> list[str]:
        """Move tasks from the queue to their lines, and return those lines."""
        answer, wait_queues = self._store.park(deferrals, self._term.leader, self._term.epoch)
        self._term.check([answer])
        return wait_queues

    def park_backlog(self, tasks: Sequence[Task], requirements: Requirements) -> None:
        """Park tasks with these requirements, for which no agent has room."""
        first = tasks[0]
        why = self._placement.unplaceable_reasons([first]).get(first.task_id, "")
        deferrals = [Deferral(task.task_id, why, requirements_digest=requirements_digest(task)) for task in tasks]
        wait_queues = self.park(deferrals)
        for wait_queue in wait_queues:
            self.mark_placeable(wait_queue, requirements)

    def mark_placeable(self, wait_queue: str, requirements: Requirements) -> None:
        """Let `unpark` look for free slots for the tasks of a line."""
        self._open[wait_queue] = requirements

    def unpark(self, limit: int) -> None:
        """Wake as many tasks of each open line as its agents have room for, up to `limit`."""
        wakes = []
        for wait_queue, requirements in self._open.copy().items():
            capacity = self._placement.capacity_for(requirements)
            # No agent fits any more. ParkedTaskScan opens the line again when one does.
            if capacity is None:
                del self._open[wait_queue]
            elif capacity:
                # One more task stays in the queue, so that the assigner keeps looking for a free slot.
                wakes.append(WakeRequest(wait_queue, min(capacity, limit) + 1))
        if not wakes:
            return
        results = self._store.wake(wakes, self._term.leader, self._term.epoch)
        self._term.check([result.answer for result in results])
        for wake, result in zip(wakes, results, strict=True):
            self.unparked_count += result.enqueued
            # All tasks of the line are in the queue now.
            if not result.still_parked:
                del self._open[wake.wait_queue]

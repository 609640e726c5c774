"""Parking: moves tasks that no agent can take out of the ready queue, and back when they can start.

A task that waits outside the ready queue is parked. Parked tasks with equal requirements, such as the label gpu=yes,
share a wait queue, in the order of the ready queue. A wait queue is placeable if some agent meets its requirements,
even a full one. ParkedTaskScan finds those queues, and the assigner calls `unpark` before it reads the ready queue.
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
        """Set up the parking of tasks: one that no agent can take leaves the ready queue, and sits in a wait queue."""
        self._store = store
        self._term = term
        self._placement = placement
        self._placeable_queues: dict[str, Requirements] = {}
        """The wait queues whose tasks some agent can run once it has a free slot: their requirements, by queue name."""
        self.unparked_count = 0
        """How many parked tasks have returned to the ready queue so far."""

    def park(self, deferrals: Sequence[Deferral]) -> list[str]:
        """Move tasks from the ready queue to wait queues, and return the names of those wait queues."""
        answer, wait_queues = self._store.park(deferrals, self._term.leader, self._term.epoch)
        self._term.check([answer])  # steps down if a newer leader exists
        return wait_queues

    def park_backlog(self, tasks: Sequence[Task], requirements: Requirements) -> None:
        """Move tasks whose agents are full out of the ready queue, so that they don't hide the tasks behind them.

        For example, thousands of tasks wait for the one agent with a GPU. All `tasks` have the same `requirements`, and
        `unpark` brings them back when that agent has a free slot.
        """
        first = tasks[0]
        # The reason is '' if the agents are only full. It has a text if none is usable, for example because the GPU
        # agent is drained. The first task stands for all.
        reason_by_task_id = self._placement.unplaceable_reasons([first])
        reason = reason_by_task_id.get(first.task_id, "")
        # A Deferral asks the store to set a task aside. The digest, a hash of its requirements, picks the wait queue.
        deferrals = [Deferral(task.task_id, reason, requirements_digest=requirements_digest(task)) for task in tasks]
        wait_queues = self.park(deferrals)
        # `unpark` only looks at marked wait queues. Mark these now, so that the next free slot is used at once.
        for wait_queue in wait_queues:
            self.mark_placeable(wait_queue, requirements)

    def mark_placeable(self, wait_queue: str, requirements: Requirements) -> None:
        """Record that an agent fits the tasks of this wait queue, so that `unpark` includes them."""
        self._placeable_queues[wait_queue] = requirements

    def unpark(self, limit: int) -> None:
        """Move as many parked tasks back to the ready queue as agents can take, about `limit` per wait queue."""
        requests = self._plan_unparking(limit)
        if not requests:
            return
        results = self._store.wake(requests, self._term.leader, self._term.epoch)
        self._term.check([result.answer for result in results])  # steps down if a newer leader exists
        for request, result in zip(requests, results, strict=True):
            self.unparked_count += result.enqueued
            if not result.still_parked:
                del self._placeable_queues[request.wait_queue]

    def _plan_unparking(self, limit: int) -> list[WakeRequest]:
        """Return how many tasks to move back from each wait queue whose agents have free slots."""
        requests = []
        for wait_queue, requirements in self._placeable_queues.copy().items():
            capacity = self._placement.capacity_for(requirements)
            # None means that no agent can run these tasks any more, and 0 that their agents are full.
            if capacity is None:
                # ParkedTaskScan adds the wait queue again when a suitable agent appears.
                del self._placeable_queues[wait_queue]
            elif capacity:
                # Move one task more than the agents can take. It keeps the ready queue from running empty, so the
                # assigner keeps polling for a free slot.
                requests.append(WakeRequest(wait_queue, min(capacity, limit) + 1))
        return requests

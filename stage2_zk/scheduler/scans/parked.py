"""ParkedTaskScan: finds the wait queues that an agent fits, and updates why the tasks of the others wait.

Parked tasks wait outside the ready queue, in one wait queue for each set of requirements. When an agent fits a wait
queue, the assigner moves its tasks back to the ready queue (parking.py).
"""

from collections.abc import Callable, Sequence
from copy import copy

from common.clock import Clock
from common.contracts import Candidate
from common.domain.task import Task
from common.domain.term import Term
from common.features.queries.waiting import WaitQueue
from common.process.service import Service
from common.store import SCRIPT_BATCH_SIZE
from common.store.assign import WakeRequest
from common.store.tasks import TaskStore
from stage2_zk.scheduler.parking import Parking
from stage2_zk.scheduler.placement import AddRequiredLabels, Placement, requirements_digest

SCAN_INTERVAL = 1.0
"""Seconds between two checks of the agents. If they have changed, all wait queues are checked."""
RECHECK_INTERVAL = 5.0
"""Seconds between two checks of a batch of wait queues while the agents stay the same."""
URGENT_BATCH_INTERVAL = 0.1
"""Seconds between two batches after the agents have changed."""


class ParkedTaskScan(Service):
    """Checks each wait queue by its first task, so the number of tasks does not matter."""

    name = "parked"

    def __init__(
        self,
        store: TaskStore,
        term: Term,
        parking: Parking,
        *,
        agents: Callable[[], Sequence[Candidate]],
        clock: Clock,
        add_required_labels: AddRequiredLabels | None = None,
    ) -> None:
        """Set up a scan that looks for agents for parked tasks, which are tasks that could not be assigned so far.

        Parked tasks with the same requirements share a wait queue. `agents` returns the live agents.
        `add_required_labels` adds the labels that an agent needs for a task, such as for its secrets.
        """
        self._store = store
        self._term = term
        self._parking = parking
        self._get_live_agents = agents
        self._clock = clock
        # This Placement only tests which agents fit, and never chooses one, so it needs no strategies.
        self._placement = Placement(
            store, self._copy_live_agents, {}, "", clock, add_required_labels=add_required_labels
        )
        self._live_agents: Sequence[Candidate] = ()
        self._live_agent_copies: Sequence[Candidate] = ()
        """A Placement modifies its agents, so this scan's Placement gets copies."""
        self._cursor = ""
        """The last wait queue that the current pass has checked; '' between two passes."""
        self._next_check_at = 0.0
        self._fast_passes_left = 0
        """How many passes over all wait queues to finish without the usual pauses."""

    def step(self) -> float:
        """Check the next batch of wait queues for tasks that an agent can now run. Returns the seconds to pause.

        A pass goes through all wait queues, one batch at a time. Usually, a batch is checked every RECHECK_INTERVAL
        seconds. But if an agent with a GPU joins, the tasks that wait for one should start soon. So each change of the
        agents starts a fast pass, with only a short pause between batches.
        """
        have_agents_changed = self._placement.refresh_agents()
        if have_agents_changed:
            # Queues that the current pass has checked already need a second pass, with the new agents.
            is_in_mid_pass = bool(self._cursor)
            self._fast_passes_left = 2 if is_in_mid_pass else 1
        if self._fast_passes_left or self._clock.monotonic() >= self._next_check_at:
            self._check_next_wait_queues()
        if self._fast_passes_left:
            return URGENT_BATCH_INTERVAL
        return SCAN_INTERVAL

    def _check_next_wait_queues(self) -> None:
        """Check the next queues of parked tasks. Tasks that an agent can run return to the ready queue (`wake`)."""
        wait_queues = self._store.wait_queues(self._cursor, SCRIPT_BATCH_SIZE)
        is_end_of_pass = len(wait_queues) < SCRIPT_BATCH_SIZE
        self._cursor = "" if is_end_of_pass else wait_queues[-1].name
        self._next_check_at = self._clock.monotonic() + RECHECK_INTERVAL
        # After a change of the agents, one or two passes over all queues run without the usual pauses.
        if self._fast_passes_left and is_end_of_pass:
            self._fast_passes_left -= 1
        requests = self._check_placeability(wait_queues)
        if requests:
            results = self._store.wake(requests, self._term.leader, self._term.epoch)
            self._term.check([result.answer for result in results])  # steps down if a newer leader exists

    def _check_placeability(self, wait_queues: Sequence[WaitQueue]) -> list[WakeRequest]:
        """Check for each queue of parked tasks whether an agent can run them, and return the changes to store.

        The tasks of a queue have the same requirements, so its first task stands for all.
        """
        first_tasks = self._read_first_tasks(wait_queues)
        unplaceable_reasons = self._placement.unplaceable_reasons(list(first_tasks.values()))
        requirements = self._placement.requirements_by_task(list(first_tasks.values()))
        requests = []
        for queue in wait_queues:
            reason = unplaceable_reasons.get(queue.first.task_id, "")
            is_first_task_outdated = queue.name not in first_tasks
            has_fitting_agent = not reason
            if is_first_task_outdated:
                # The first task has changed or left, so it can't stand for the others. Return a batch of them to the
                # ready queue, where the assigner checks each one.
                requests.append(_request_to_unpark_batch(queue))
                # More such tasks may follow, so the next step checks again without the usual pause.
                self._next_check_at = 0.0
            elif has_fitting_agent:
                self._parking.mark_placeable(queue.name, requirements[queue.first.task_id])
                # Returning one task is enough. It wakes the assigner, which fetches as many more as can start.
                requests.append(_request_to_unpark_one(queue))
            elif reason != queue.why:
                requests.append(_request_to_update_reason(queue, reason))
        return requests

    def _read_first_tasks(self, wait_queues: Sequence[WaitQueue]) -> dict[str, Task]:
        """Return the first task of each wait queue, by the queue's name.

        A queue is left out if that task can't stand for the others: it has left, or its requirements have changed.
        """
        queues = [queue for queue in wait_queues if _is_first_task_still_parked(queue)]
        first_tasks = {queue.name: queue.first for queue in queues if _belongs_to(queue.first, queue)}
        # `queue.first` was read with only a few fields. If the task was parked with all its fields, its requirements
        # may differ for that reason alone. So check the mismatches again with all fields.
        unmatched = [queue for queue in queues if queue.name not in first_tasks]
        if unmatched:
            first_tasks |= self._read_full_first_tasks(unmatched)
        return first_tasks

    def _read_full_first_tasks(self, wait_queues: Sequence[WaitQueue]) -> dict[str, Task]:
        """Read each queue's first task with all its fields. Returns those that belong to their queue, by its name.

        While an agent of an older version is live, the assigner reads all fields of a task. The newer fields that the
        task uses then count among its requirements, and so affect in which wait queue it is parked.
        """
        tasks = self._store.read_details([queue.first for queue in wait_queues])
        return {queue.name: task for queue, task in zip(wait_queues, tasks, strict=True) if _belongs_to(task, queue)}

    def _copy_live_agents(self) -> Sequence[Candidate]:
        """Return copies of the live agents, which are cached until an agent changes.

        A Placement modifies its agents, and the assigner's Placement uses the originals.
        """
        live_agents = self._get_live_agents()
        if live_agents is not self._live_agents:
            self._live_agents = live_agents
            self._live_agent_copies = list(map(copy, live_agents))
        return self._live_agent_copies


def _request_to_unpark_one(queue: WaitQueue) -> WakeRequest:
    return WakeRequest(queue.name, wanted=1)


def _request_to_unpark_batch(queue: WaitQueue) -> WakeRequest:
    return WakeRequest(queue.name, wanted=SCRIPT_BATCH_SIZE, why=queue.why)


def _request_to_update_reason(queue: WaitQueue, reason: str) -> WakeRequest:
    """Return a request that stores why the queue's tasks wait, and unparks none of them."""
    return WakeRequest(queue.name, wanted=0, why=reason)


def _is_first_task_still_parked(queue: WaitQueue) -> bool:
    # `since` is the time since which the first task is due. It is empty once that task has left the queue.
    return bool(queue.since)


def _belongs_to(task: Task, wait_queue: WaitQueue) -> bool:
    """Return whether the task has the requirements of the wait queue, whose name contains their digest."""
    return requirements_digest(task) in wait_queue.name

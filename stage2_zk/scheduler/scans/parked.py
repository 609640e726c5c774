"""ParkedTaskScan: opens the lines of parked tasks that an agent fits, and updates why the other lines wait.

Parked tasks wait outside the queue, in one line for each set of requirements. The assigner wakes the tasks of an open
line, which puts them back into the queue (parking.py).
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
"""Seconds between two checks of the agents. If they have changed, all lines are checked."""
RECHECK_INTERVAL = 5.0
"""Seconds between two checks of a batch of lines while the agents stay the same."""
URGENT_BATCH_INTERVAL = 0.1


class ParkedTaskScan(Service):
    """Judges each line by its first task, so the number of tasks does not matter. Internal."""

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
        self._store = store
        self._term = term
        self._parking = parking
        self._agents = agents
        self._clock = clock
        # This Placement only tests which agents fit, and never chooses one, so it needs no strategies.
        self._placement = Placement(store, self._copied_agents, {}, "", clock, add_required_labels=add_required_labels)
        self._live: Sequence[Candidate] = ()
        self._copies: Sequence[Candidate] = ()
        self._cursor = ""
        """The last line that the current round has checked; '' between two rounds."""
        self._check_at = 0.0
        self._urgent_rounds = 0
        """How many rounds over all lines to finish without the usual pauses."""

    def step(self) -> float:
        if self._placement.refresh_agents():
            # A round that has begun has judged its first lines by the earlier agents.
            self._urgent_rounds = 2 if self._cursor else 1
        if self._urgent_rounds or self._clock.monotonic() >= self._check_at:
            self._check_next_wait_queues()
        if self._urgent_rounds:
            return URGENT_BATCH_INTERVAL
        return SCAN_INTERVAL

    def _check_next_wait_queues(self) -> None:
        wait_queues = self._store.wait_queues(self._cursor, SCRIPT_BATCH_SIZE)
        is_end_of_round = len(wait_queues) < SCRIPT_BATCH_SIZE
        self._cursor = "" if is_end_of_round else wait_queues[-1].name
        self._check_at = self._clock.monotonic() + RECHECK_INTERVAL
        if self._urgent_rounds and is_end_of_round:
            self._urgent_rounds -= 1
        wakes = self._judge(wait_queues)
        if wakes:
            results = self._store.wake(wakes, self._term.leader, self._term.epoch)
            self._term.check([result.answer for result in results])

    def _judge(self, wait_queues: Sequence[WaitQueue]) -> list[WakeRequest]:
        """Open the lines that an agent fits. Returns the requests to wake tasks, or to store a line's new reason."""
        samples = self._read_samples(wait_queues)
        obstacles = self._placement.unplaceable_reasons(list(samples.values()))
        requirements = self._placement.requirements_by_task(list(samples.values()))
        wakes = []
        for wait_queue in wait_queues:
            why = obstacles.get(wait_queue.first.task_id)
            if wait_queue.name not in samples:
                # Its first task has changed or left. The assigner parks the woken tasks in the right lines.
                wakes.append(WakeRequest(wait_queue.name, SCRIPT_BATCH_SIZE, wait_queue.why))
                self._check_at = 0.0
            elif not why:
                self._parking.mark_placeable(wait_queue.name, requirements[wait_queue.first.task_id])
                # One task in the queue makes the assigner run, and it wakes as many more as can start.
                wakes.append(WakeRequest(wait_queue.name, 1))
            elif why != wait_queue.why:
                # This wakes no task, and only stores the new reason.
                wakes.append(WakeRequest(wait_queue.name, 0, why))
        return wakes

    def _read_samples(self, wait_queues: Sequence[WaitQueue]) -> dict[str, Task]:
        """Return the first task of each line, by the line's name, if the task still belongs to that line.

        The assigner reads all fields of a task only while some agents are old, so both forms of the task are tried.
        """
        # `since` is empty if the first task has left its line. A line's name contains the digest of its tasks.
        waiting = [wait_queue for wait_queue in wait_queues if wait_queue.since]
        samples = {
            wait_queue.name: wait_queue.first
            for wait_queue in waiting
            if requirements_digest(wait_queue.first) in wait_queue.name
        }
        if others := [wait_queue for wait_queue in waiting if wait_queue.name not in samples]:
            detailed = zip(others, self._store.read_details([wait_queue.first for wait_queue in others]), strict=True)
            samples |= {
                wait_queue.name: task for wait_queue, task in detailed if requirements_digest(task) in wait_queue.name
            }
        return samples

    def _copied_agents(self) -> Sequence[Candidate]:
        """Return copies of the live agents. A Placement changes its agents, and the assigner's uses the originals."""
        live = self._agents()
        if live is not self._live:
            self._live = live
            self._copies = list(map(copy, live))
        return self._copies

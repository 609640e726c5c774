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
from common.features.queries.waiting import Line
from common.process.service import Service
from common.store import BATCH
from common.store.assign import Wake
from common.store.tasks import TaskStore
from stage2_zk.scheduler.parking import Parking
from stage2_zk.scheduler.placement import Narrow, Placement, digest_of

EVERY = 1.0
"""Seconds between two checks of the agents. If they have changed, all lines are checked."""
SLOW_CHECK = 5.0
"""Seconds between two checks of a batch of lines while the agents stay the same."""
BETWEEN_BATCHES = 0.1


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
        narrow: Narrow | None = None,
    ) -> None:
        self._store = store
        self._term = term
        self._parking = parking
        self._agents = agents
        self._clock = clock
        # This Placement only tests which agents fit, and never chooses one, so it needs no strategies.
        self._placement = Placement(store, self._copied_agents, {}, "", clock, narrow=narrow)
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
            self._check_next_lines()
        if self._urgent_rounds:
            return BETWEEN_BATCHES
        return EVERY

    def _check_next_lines(self) -> None:
        lines = self._store.lines(self._cursor, BATCH)
        is_end_of_round = len(lines) < BATCH
        self._cursor = "" if is_end_of_round else lines[-1].name
        self._check_at = self._clock.monotonic() + SLOW_CHECK
        if self._urgent_rounds and is_end_of_round:
            self._urgent_rounds -= 1
        wakes = self._judge(lines)
        if wakes:
            results = self._store.wake(wakes, self._term.leader, self._term.epoch)
            self._term.check([result.answer for result in results])

    def _judge(self, lines: Sequence[Line]) -> list[Wake]:
        """Open the lines that an agent fits. Returns the requests to wake tasks, or to store a line's new reason."""
        samples = self._read_samples(lines)
        obstacles = self._placement.obstacles(list(samples.values()))
        requirements = self._placement.requirements(list(samples.values()))
        wakes = []
        for line in lines:
            why = obstacles.get(line.first.task_id)
            if line.name not in samples:
                # Its first task has changed or left. The assigner parks the woken tasks in the right lines.
                wakes.append(Wake(line.name, BATCH, line.why))
                self._check_at = 0.0
            elif not why:
                self._parking.open(line.name, requirements[line.first.task_id])
                # One task in the queue makes the assigner run, and it wakes as many more as can start.
                wakes.append(Wake(line.name, 1))
            elif why != line.why:
                # This wakes no task, and only stores the new reason.
                wakes.append(Wake(line.name, 0, why))
        return wakes

    def _read_samples(self, lines: Sequence[Line]) -> dict[str, Task]:
        """Return the first task of each line, by the line's name, if the task still belongs to that line.

        The assigner reads all fields of a task only while some agents are old, so both forms of the task are tried.
        """
        # `since` is empty if the first task has left its line. A line's name contains the digest of its tasks.
        waiting = [line for line in lines if line.since]
        samples = {line.name: line.first for line in waiting if digest_of(line.first) in line.name}
        if others := [line for line in waiting if line.name not in samples]:
            detailed = zip(others, self._store.in_detail([line.first for line in others]), strict=True)
            samples |= {line.name: task for line, task in detailed if digest_of(task) in line.name}
        return samples

    def _copied_agents(self) -> Sequence[Candidate]:
        """Return copies of the live agents. A Placement changes its agents, and the assigner's uses the originals."""
        live = self._agents()
        if live is not self._live:
            self._live = live
            self._copies = list(map(copy, live))
        return self._copies

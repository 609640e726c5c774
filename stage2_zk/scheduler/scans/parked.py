"""ParkedTaskScan: opens the lines of parked tasks that an agent fits, and keeps the reasons of the others true."""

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
"""Seconds between two looks at the agents. If they have changed, all lines are checked."""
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
        self._choices = Placement(store, self._copied_agents, {}, "", clock, narrow=narrow)
        self._live: Sequence[Candidate] = ()
        self._copies: Sequence[Candidate] = ()
        self._after = ""
        self._check_at = 0.0
        self._urgent_rounds = 0

    def step(self) -> float:
        if self._choices.look_at_agents():
            # A round that has begun has judged its first lines by the earlier agents.
            self._urgent_rounds = 2 if self._after else 1
        if self._urgent_rounds or self._clock.monotonic() >= self._check_at:
            self._check_next_lines()
        return BETWEEN_BATCHES if self._urgent_rounds else EVERY

    def _check_next_lines(self) -> None:
        lines = self._store.lines(self._after, BATCH)
        self._after = lines[-1].name if len(lines) == BATCH else ""
        self._check_at = self._clock.monotonic() + SLOW_CHECK
        if self._urgent_rounds and not self._after:
            self._urgent_rounds -= 1
        if wakes := self._judge(lines):
            results = self._store.wake(wakes, self._term.leader, self._term.epoch)
            self._term.check([result.answer for result in results])

    def _judge(self, lines: Sequence[Line]) -> list[Wake]:
        samples = self._samples(lines)
        obstacles = self._choices.obstacles(list(samples.values()))
        requirements = self._choices.requirements(list(samples.values()))
        wakes = []
        for line in lines:
            why = obstacles.get(line.first.task_id)
            if line.name not in samples:
                # Its first task has changed or left. The assigner parks the woken tasks where they belong.
                wakes.append(Wake(line.name, BATCH, line.why))
                self._check_at = 0.0
            elif not why:
                self._parking.open(line.name, requirements[line.first.task_id])
                wakes.append(Wake(line.name, 1))
            elif why != line.why:
                wakes.append(Wake(line.name, 0, why))
        return wakes

    def _samples(self, lines: Sequence[Line]) -> dict[str, Task]:
        """Return the first task of each line as the assigner has parked it: in detail only if some agents were old."""
        waiting = [line for line in lines if line.since]
        samples = {line.name: line.first for line in waiting if digest_of(line.first) in line.name}
        if others := [line for line in waiting if line.name not in samples]:
            detailed = zip(others, self._store.in_detail([line.first for line in others]), strict=True)
            samples |= {line.name: task for line, task in detailed if digest_of(task) in line.name}
        return samples

    def _copied_agents(self) -> Sequence[Candidate]:
        """A Placement changes its agents, and the originals belong to that of the assigner."""
        live = self._agents()
        if live is not self._live:
            self._live = live
            self._copies = list(map(copy, live))
        return self._copies

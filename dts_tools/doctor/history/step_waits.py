"""Checks that open steps and held tasks wait only for work that goes on: I2 and I14."""

import math
from collections.abc import Iterator
from dataclasses import dataclass, field

from common.domain.status import Status
from common.features.stage5.flows.phases import OPEN
from dts_tools.doctor.history.fault_periods import FaultPeriods
from dts_tools.doctor.history.invariants import I2, I14, Violation
from dts_tools.doctor.history.liveness import WITHIN
from dts_tools.doctor.history.records import Entry, StoredTask, TaskRecords

LOOK_AGAIN = 60.0
"""Seconds after which the store looks at such a task even if nothing has woken it."""


@dataclass(slots=True)
class _Work:
    """One task, or all tasks of a group or a workflow."""

    changed: float = 0.0
    unfinished: int = 0
    placed: int = 0
    """How many of the unfinished tasks are not held."""
    uncancelled: int = 0
    """How many of the placed tasks have no cancel request."""
    uncancelled_begun: int = 0
    """How many of those are with an agent, or have a child run."""


@dataclass(slots=True)
class StepWaits:
    """Gets the tasks in Redis. Work that has left Redis proves nothing."""

    now: float
    quiet: FaultPeriods
    _tasks: dict[str, _Work] = field(default_factory=dict)
    _groups: dict[str, _Work] = field(default_factory=dict)
    _runs: dict[str, _Work] = field(default_factory=dict)
    _open: dict[str, tuple[StoredTask, Entry]] = field(default_factory=dict)
    _held: dict[str, tuple[str, StoredTask, float]] = field(default_factory=dict)
    """For each group: one of its held tasks, and how many slots it has."""

    def note(self, life: TaskRecords) -> None:
        """Record a task."""
        if not ((stored := life.stored) and stored.workflow and life.entries):
            return
        last, group, unfinished = life.entries[-1], stored.group, not stored.status.final
        works = [self._tasks.setdefault(life.task_id, _Work()), self._runs.setdefault(stored.workflow, _Work())]
        works += [self._groups.setdefault(group.step, _Work())] if group else []
        uncancelled = unfinished and not (stored.held or last.flags) and last.at < self.now
        for work in works:
            work.changed = max(work.changed, last.at)
            work.unfinished += unfinished
            work.placed += unfinished and not stored.held
            work.uncancelled += uncancelled
            work.uncancelled_begun += uncancelled and (stored.status is not Status.PENDING or stored.phase == OPEN)
        if unfinished and stored.phase == OPEN:
            self._open[life.task_id] = stored, last
        if unfinished and group and stored.held and not stored.behind:
            # The next wave waits for the last task of this one, although slots are free.
            self._held.setdefault(group.step, (life.task_id, stored, 1 if group.waves else group.at_once or math.inf))

    def violations(self) -> Iterator[Violation]:
        """Yield the tasks that wait without a reason."""
        for task_id, (stored, last) in self._open.items():
            work = self._runs.get(stored.child) if stored.child else self._groups.get(task_id)
            if work is None and not (stored.child or stored.waiting):
                work = _Work()
            if work and not work.unfinished and self._overdue(last.at, work.changed):
                yield Violation(I2, task_id, "it is still open, although none of its tasks is left", (last.raw,))
            # A cancelled child run still runs its clean-up. Waiting items are cancelled in batches, and can't start
            # meanwhile (I39).
            missed = work and (work.uncancelled_begun or (work.uncancelled and self._overdue(last.at, work.changed)))
            if work and missed and last.flags and last.at < self.now and not stored.child:
                yield Violation(I14, task_id, f"it was cancelled, but {work.uncancelled} items were not", (last.raw,))
        for step, (task_id, stored, slots) in self._held.items():
            # An item waits until its step is open, and other tasks until their needs have ended.
            needs = [self._tasks.get(need, _Work(self.now)) for need in ((step,) if stored.item_of else stored.needs)]
            ready, group = step in self._open or not any(need.unfinished for need in needs), self._groups[step]
            if ready and group.placed < slots and self._overdue(*(work.changed for work in (group, *needs))):
                yield Violation(I2, task_id, f"it waits for a slot in {step}, which has a free one")

    def _overdue(self, *changes: float) -> bool:
        return self.now > self.quiet.later(max(changes), LOOK_AGAIN + WITHIN)

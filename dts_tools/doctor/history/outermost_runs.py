"""Checks that a run keeps to its budget, and does not grow after a cancel: I38 and I39."""

import math
from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from common.domain.status import Verb
from dts_tools.doctor.history.invariants import I38, I39, Violation
from dts_tools.doctor.history.records import Entry, TaskRecords
from dts_tools.doctor.history.trust import Lookup

_PROGRESS = (Verb.SUBMIT, Verb.ASSIGN)


class _Cancel(NamedTuple):
    """The request to cancel an open step, and when the step ended."""

    step: str
    request: Entry
    until: float


class _Task(NamedTuple):
    task_id: str
    child: str
    spared: bool
    """Whether the cancel of its workflow leaves it alone."""
    progress: Sequence[tuple[float, str]]
    """When it was created, opened or assigned, with the entries of its history."""
    cancels: Sequence[_Cancel]


class OutermostRuns:
    """Gets the tasks in Redis. Runs of releases without a budget are not checked."""

    def __init__(self, lookup: Lookup, now: float) -> None:
        self._lookup, self._now = lookup, now
        self._steps, self._items = defaultdict[str, list[_Task]](list), defaultdict[str, list[_Task]](list)
        self._growing = set[str]()
        """The workflows that have server steps."""

    def note(self, life: TaskRecords) -> None:
        """Record a task."""
        if not ((stored := life.stored) and stored.workflow):
            return
        entries = [entry for entry in life.entries if entry.at < self._now]
        progress = [(entry.at, entry.raw) for entry in entries if entry.opens or entry.verb in _PROGRESS]
        cancels = [
            _Cancel(life.task_id, entry, next((end.at for end in entries[at:] if end.after.final), math.inf))
            for at, entry in enumerate(entries)
            if entry.flags
        ]
        task = _Task(life.task_id, stored.child, stored.when == "always" and not stored.item_of, progress, cancels)
        (self._items[stored.item_of] if stored.item_of else self._steps[stored.workflow]).append(task)
        if stored.on_server:
            self._growing.add(stored.workflow)

    def violations(self) -> Iterator[Violation]:
        """Check each outermost run, with the latest child run of each of its steps."""
        for run_id in sorted(self._growing):
            (limit,) = self._lookup(f"workflow:{run_id}", "taskLimit")
            if not limit.isdecimal():
                continue
            tasks: list[tuple[_Task, Sequence[_Cancel]]] = [(task, ()) for task in self._steps.pop(run_id, ())]
            for task, outer in tasks:
                cancels = () if task.spared else outer
                yield from _after_cancels(task, cancels)
                inside = (*self._items.pop(task.task_id, ()), *self._steps.pop(task.child, ()))
                tasks.extend((inner, (*cancels, *task.cancels)) for inner in inside)
            if len(tasks) > int(limit):
                yield Violation(I38, run_id, f"it has {len(tasks)} tasks, and its limit is {limit}")


def _after_cancels(task: _Task, cancels: Sequence[_Cancel]) -> Iterator[Violation]:
    for step, request, until in cancels:
        if late := [raw for at, raw in task.progress if request.at < at < until]:
            yield Violation(I39, task.task_id, f"it went on after the cancel of {step}", (request.raw, late[0]))
            return

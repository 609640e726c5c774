"""Checks that rollbacks and clean-ups keep their order, and that no failed run leaves out a rollback: I50.

It looks at what each task has done since its last retry, because a retry also reopens the steps that wait for it.
"""

import math
from collections import defaultdict
from collections.abc import Iterator, Mapping
from graphlib import TopologicalSorter
from typing import NamedTuple

from common.domain.ids import name_of
from common.domain.status import Status, Verb
from dts_client.undo_order import WORK
from dts_tools.doctor.history.invariants import I50, Violation
from dts_tools.doctor.history.records import Entry, StoredTask, TaskRecords
from dts_tools.doctor.history.rollbacks import real_starts
from dts_tools.doctor.history.trust import Lookup


class _Round(NamedTuple):
    """A task since its last retry."""

    task_id: str
    stored: StoredTask
    start: Entry | None
    """The first start of its command, or the opening of its items or its child run."""
    has_run_command: bool
    last: Entry

    @property
    def busy_until(self) -> float:
        if not self.start:
            return 0.0
        return self.last.at if self.last.after.final else math.inf


Steps = Mapping[str, list[_Round]]


class UndoOrderCheck:
    """Gets the tasks in Redis. Ignores changes after `now`, and runs that were created without an order."""

    def __init__(self, lookup: Lookup, now: float) -> None:
        self._lookup = lookup
        self._now = now
        self._runs: dict[str, dict[str, list[_Round]]] = defaultdict(lambda: defaultdict(list))

    def note(self, life: TaskRecords, task: StoredTask) -> None:
        """Record a task of a workflow."""
        entries = [entry for entry in life.entries if entry.at < self._now]
        if not entries or entries[0].more.get("addedLater"):
            return
        retries = [at for at, entry in enumerate(entries) if entry.verb is Verb.RETRY]
        entries = entries[max(retries, default=0) :]
        start = next((entry for entry in entries if entry.verb is Verb.START or entry.opens), None)
        last = next((entry for entry in entries if entry.after.final), entries[-1])
        step = name_of(life.task_id, task.workflow).partition(".")[0]
        self._runs[task.workflow][step].append(_Round(life.task_id, task, start, bool(real_starts(entries)), last))

    def violations(self) -> Iterator[Violation]:
        """Yield the steps that began too early, and the rollbacks that were left out."""
        for run_id, steps in self._runs.items():
            if any(tasks[0].stored.undoes for tasks in steps.values()):
                (text,) = self._lookup(f"workflow:{run_id}", "undoOrder")
                order = {node: waits for node, *waits in map(str.split, text.strip().splitlines())}
                yield from _early_starts(order, steps)
                yield from _missing_rollbacks(order, steps)


def _early_starts(order: Mapping[str, list[str]], steps: Steps) -> Iterator[Violation]:
    last_ends: dict[str, tuple[float, str]] = {}
    for node in TopologicalSorter(order).static_order():
        until, other = max((last_ends[awaited] for awaited in order.get(node, ())), default=(0.0, ""))
        tasks = steps.get(node, [])
        for task in tasks:
            if task.start and task.start.at < until:
                yield Violation(I50, task.task_id, f"it began before {other} had ended", (task.start.raw,))
        last_ends[node] = max(((task.busy_until, task.task_id) for task in tasks), default=(until, other))


def _missing_rollbacks(order: Mapping[str, list[str]], steps: Steps) -> Iterator[Violation]:
    work = (task for step in order.get(WORK, ()) for task in steps.get(step, ()))
    failed = next((task for task in work if task.last.after is Status.FAILED and not task.stored.allows_failure), None)
    if not failed:
        return
    for step, tasks in steps.items():
        undone = (task for name in tasks[0].stored.undoes.split() for task in steps.get(name, ()))
        begun = next((task for task in undone if task.has_run_command), None)
        # I41 has the rule for each machine with `reached`.
        if not begun or WORK not in order.get(step, ()) or tasks[0].stored.reached:
            continue
        for task in tasks:
            if task.last.verb is Verb.JUDGE and task.last.after.final and task.stored.cause.startswith("ok"):
                seen = f"it was skipped, although {begun.task_id} had begun and {failed.task_id} has failed"
                yield Violation(I50, task.task_id, seen, (task.last.raw,))

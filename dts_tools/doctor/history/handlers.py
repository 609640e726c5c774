"""Checks that what never began is not undone: I50. Internal.

Any earlier step counts as the guarded work, and so does a child run that was only opened.
"""

from collections.abc import Iterator
from functools import lru_cache

from common.domain.status import Verb
from common.text.timestamps import to_seconds_or_zero
from dts_tools.doctor.history.invariants import I50, Violation
from dts_tools.doctor.history.records import Entry, StoredTask, TaskRecords
from dts_tools.doctor.history.trust import Lookup


class HandlerCheck:
    """Gets the tasks in Redis. Ignores changes after `now`, and those of releases without this rule."""

    def __init__(self, lookup: Lookup, now: float) -> None:
        self._lookup, self._now = lookup, now
        self._steps: dict[str, tuple[tuple[str, ...], list[float]]] = {}
        """The needs of each step, and the times of its starts."""
        self._handlers: list[tuple[str, StoredTask, Entry]] = []
        """Each start of a step with `when: failure`."""
        self._starts_before = lru_cache(maxsize=100)(self._find_starts)

    def note(self, life: TaskRecords) -> None:
        """Record a task."""
        if not ((task := life.stored) and task.workflow and life.entries) or task.item_of:
            return
        starts = [entry for entry in life.entries if entry.verb is Verb.START or entry.opens]
        self._steps[life.task_id] = task.needs, [entry.at for entry in starts]
        if task.when == "failure":
            self._handlers += [(life.task_id, task, entry) for entry in starts if entry.at < self._now]

    def violations(self) -> Iterator[Violation]:
        """Yield the handlers that ran without a reason."""
        for task_id, task, start in self._handlers:
            since, machine = self._lookup(f"task:{task_id}", "checkedSince", "title")
            before = self._starts_before(task.needs)
            if before is None or not 0 < to_seconds_or_zero(since) <= start.at:
                continue
            latest = max((at for at in before if at <= start.at), default=0.0)
            if machine and not latest:
                yield Violation(I50, task_id, f"it ran on {machine}, although nothing had begun", (start.raw,))
            elif latest < to_seconds_or_zero(task.undoes_since) < start.at:
                yield Violation(I50, task_id, "it ran after a retry in which nothing began", (start.raw,))

    def _find_starts(self, needs: tuple[str, ...]) -> list[float] | None:
        """Return the starts of these tasks and of all that they need; None if one of them has left Redis."""
        found: list[float] = []
        seen, level = set[str](), set(needs)
        while level:
            if not level <= self._steps.keys():
                return None
            seen |= level
            found += [at for task_id in level for at in self._steps[task_id][1]]
            level = {need for task_id in level for need in self._steps[task_id][0]} - seen
        return found

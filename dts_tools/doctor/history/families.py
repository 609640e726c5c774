"""Checks the tasks that submit each other: I43, I44, and I38 for their budget.

The cancel of a task that had ended is not in its history, so I44 does not see it.
"""

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import accumulate

from common.domain.result import Reason
from common.domain.status import Status, Verb
from dts_tools.doctor.history.invariants import I38, I43, I44, Violation
from dts_tools.doctor.history.records import Entry, StoredTask, TaskRecords
from dts_tools.doctor.history.trust import Lookup

_PART = re.compile(r"[^,/]+[,/]")


class FamilyCheck:
    """Gets the tasks in Redis. `now` is the store's time before they were read."""

    def __init__(self, lookup: Lookup, now: float) -> None:
        self._lookup, self._now = lookup, now
        self._by_path: dict[str, TaskRecords] = {}

    def note(self, life: TaskRecords) -> None:
        """Record a task."""
        if life.stored and life.stored.ancestry and 0 < life.created < self._now:
            self._by_path[life.stored.ancestry] = life

    def violations(self) -> Iterator[Violation]:
        """Compare each descendant with its ancestors, and each family with its limit."""
        for path, life in self._by_path.items():
            if life.stored and life.stored.submitted_by:
                above = list(accumulate(_PART.findall(path)))[:-1]
                yield from _compare(
                    life, life.stored, [self._by_path[ancestor] for ancestor in above if ancestor in self._by_path]
                )
        for head, count in Counter(path.partition(",")[0] for path in self._by_path).items():
            name = head.partition("@")[0]
            path, limit = self._lookup(name, "ancestry", "taskLimit")
            if path == f"{head}," and limit.isdecimal() and count > int(limit):
                yield Violation(I38, name.partition(":")[2], f"its family has {count} tasks, and its limit is {limit}")


def _compare(life: TaskRecords, task: StoredTask, ancestors: Sequence[TaskRecords]) -> Iterator[Violation]:
    parent = ancestors[-1] if ancestors else None
    if parent and parent.task_id == task.submitted_by and not _ran_at(parent, task.submitted_in, life.created):
        seen = f"{parent.task_id} has submitted it outside of its attempt, or after a cancel"
        yield Violation(I43, life.task_id, seen, (life.entries[0].raw,))
    if task.workflow and task.when == "always":
        return
    begins = [entry for entry in life.entries if entry.verb in (Verb.SUBMIT, Verb.RETRY, Verb.ASSIGN)]
    for ancestor in ancestors:
        for cancel in filter(_is_cancel, ancestor.entries):
            first = next((entry for entry in begins if entry.at >= cancel.at), None)
            if first and first.verb is Verb.ASSIGN and first.at > cancel.at:
                seen = f"it was assigned after the cancel of {ancestor.task_id}"
                yield Violation(I44, life.task_id, seen, (cancel.raw, first.raw))
                return


def _is_cancel(entry: Entry) -> bool:
    return entry.verb is Verb.CANCEL and entry.more.get("reason") != Reason.SKIPPED


def _ran_at(parent: TaskRecords, attempt: str, time: float) -> bool:
    """Return whether this attempt, or any one for '', ran at a time and was not being cancelled."""
    for number, start in enumerate(parent.entries):
        if start.verb is Verb.START and attempt in ("", str(start.attempt)):
            ends = (entry.at for entry in parent.entries[number:] if entry.flags or entry.after is not Status.RUNNING)
            if start.at <= time <= next(ends, time):
                return True
    return False

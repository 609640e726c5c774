"""Checks that the tasks of a step keep to its `atOnce` and `stopAfter`: I31 and I32."""

import math
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from enum import IntEnum, auto

from common.domain.result import CHARGED
from common.domain.status import Status, Verb
from dts_tools.doctor.history.invariants import I31, I32, Violation
from dts_tools.doctor.history.records import Entry, Group, TaskRecords


class _Change(IntEnum):
    """Changes in one millisecond count in this order, which raises no false alarm."""

    LEAVES = auto()
    RETRIED = auto()
    WAITS = auto()
    PASSES = auto()
    ENTERS = auto()
    BEGINS = auto()
    FAILS = auto()


@dataclass(slots=True)
class GroupCheck:
    """Ignores changes after `now`, because the tasks of a group are not read at the same moment."""

    now: float
    _changes: dict[Group, list[tuple[float, _Change, str, str]]] = field(default_factory=dict)

    def note(self, life: TaskRecords) -> None:
        """Record a task."""
        if life.stored and (group := life.stored.group) and (group.at_once or group.stop_after):
            changes = [*_changes(life), *(_wave_changes(life) if group.waves else ())]
            self._changes.setdefault(group, []).extend(
                (entry.at, change, life.task_id, entry.raw) for change, entry in changes if entry.at < self.now
            )

    def violations(self, before: float = math.inf) -> Iterator[Violation]:
        """Check the groups that were created before a time, and forget them."""
        for group in [group for group in self._changes if group.created < before]:
            running = failed = 0
            changes = sorted(self._changes.pop(group))
            yield from _early_starts(group, changes) if group.waves else ()
            for _, change, task_id, raw in changes:
                running += (change is _Change.ENTERS) - (change is _Change.LEAVES)
                failed += (change is _Change.FAILS) - (change is _Change.RETRIED)
                if change is _Change.ENTERS and 0 < (width := group.turn_of(task_id)[1]) < running:
                    yield Violation(I31, task_id, f"{running} tasks ran together; atOnce is {width}", (raw,))
                if change is _Change.BEGINS and 0 < group.stop_after <= failed:
                    yield Violation(
                        I32, task_id, f"it began after {failed} failures; stopAfter is {group.stop_after}", (raw,)
                    )


def _early_starts(group: Group, changes: list[tuple[float, _Change, str, str]]) -> Iterator[Violation]:
    """Yield the tasks that were given out while a task of an earlier wave had not succeeded."""
    unproven: defaultdict[int, set[str]] = defaultdict(set)
    for _, change, task_id, raw in changes:
        wave, _ = group.turn_of(task_id)
        if change is _Change.WAITS:
            unproven[wave].add(task_id)
        elif change is _Change.PASSES:
            unproven[wave].discard(task_id)
        elif change is _Change.ENTERS and (earlier := [ids for first, ids in unproven.items() if first < wave and ids]):
            yield Violation(I31, task_id, f"it had its turn before {min(earlier[0])} had succeeded", (raw,))


def _wave_changes(life: TaskRecords) -> Iterator[tuple[_Change, Entry]]:
    for entry in life.entries:
        if entry.before is None or entry.verb is Verb.RETRY:
            yield _Change.WAITS, entry
        # A task whose onlyIf does not hold keeps no wave back.
        if entry.after is Status.SUCCESS or (entry.verb is Verb.RESOLVE and entry.more.get("reason") == "SKIPPED"):
            yield _Change.PASSES, entry


def _changes(life: TaskRecords) -> Iterator[tuple[_Change, Entry]]:
    inside = keeps_slot = may_start = False
    for entry in life.entries:
        if entry.verb is Verb.RETRY:
            # A failed task that somebody retries runs even if other failures keep its group stopped.
            keeps_slot, may_start = False, entry.before is Status.FAILED
            if may_start:
                yield _Change.RETRIED, entry
        if (entry.opens or entry.verb is Verb.START) and not may_start:
            may_start = True
            yield _Change.BEGINS, entry
        if entry.after is Status.FAILED:
            yield _Change.FAILS, entry
        if entry.opens or entry.more.get("reason") in CHARGED:
            keeps_slot = may_start = True
        if inside != (not entry.after.final and (keeps_slot or entry.after is not Status.PENDING)):
            inside = not inside
            yield _Change.ENTERS if inside else _Change.LEAVES, entry

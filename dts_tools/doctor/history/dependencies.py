"""DependencyCheck: a task that needs others is judged once, after all of them have ended. I17.

A task that succeeded is retried only together with a task that it needs, or with its rollback. I4.
"""

import math
from bisect import bisect_right
from collections.abc import Iterator
from dataclasses import dataclass, field

from common.domain.result import CHARGED
from common.domain.status import Status, Verb
from dts_tools.doctor.history.fault_periods import FaultPeriods
from dts_tools.doctor.history.invariants import I4, I17, Violation
from dts_tools.doctor.history.records import Entry, StoredTask, TaskRecords
from dts_tools.doctor.history.rollbacks import follows_later_step

WITHIN = 30.0
"""Seconds after the end of the last needed task within which a task is judged."""
_Changes = tuple[list[float], list[Status]]
"""When a task got which status."""


@dataclass(slots=True)
class DependencyCheck:
    """What all tasks together show. Keeps only tasks that need others, and those that are needed."""

    _judged: dict[tuple[str, float], tuple[tuple[str, ...], list[Entry], bool]] = field(default_factory=dict)
    """By its id and its creation: the needs of a task, its judgements and retries, and whether it waits for them."""
    _ends: dict[str, list[_Changes]] = field(default_factory=dict)
    """The changes of the needed tasks that have had this id."""

    def note(self, life: TaskRecords) -> Iterator[Violation]:
        """Remember a task. Yields what is wrong with its own history."""
        stored = life.stored
        if stored is None or life.unreadable:
            return
        if stored.linked and life.entries:
            changes = ([entry.at for entry in life.entries], [entry.after for entry in life.entries])
            self._ends.setdefault(life.task_id, []).append(changes)
        for entry in life.entries:
            repeated = entry.verb is Verb.RETRY and entry.before is Status.SUCCESS
            # rollbacks.py and handlers.py check that such a step is its rollback.
            repeated = repeated and not follows_later_step(stored, entry)
            if repeated and entry.more.get("follows") not in ((stored.item_of,) if stored.item_of else stored.needs):
                yield Violation(I4, life.task_id, "it was retried after SUCCESS without a needed task", (entry.raw,))
        # An item has the needs of its step, which has waited for them.
        if stored.needs and not stored.item_of:
            entries = [entry for entry in life.entries if entry.verb in (Verb.JUDGE, Verb.RETRY)]
            self._judged[life.task_id, life.created] = (
                stored.needs,
                entries,
                stored.status is Status.PENDING and not (stored.held or stored.behind or _awaits_turn(stored)),
            )
        yield from _allowed_rightly(life, stored)
        if stored.needs or stored.group:
            yield from _in_order(life)

    def violations(self, now: float, quiet: FaultPeriods, before: float = math.inf) -> Iterator[Violation]:
        """Yield judgements that came too early, and tasks that nobody judges.

        Checks the tasks that were created `before` a time, and forgets them.
        """
        for task_id, created in [key for key in self._judged if key[1] < before]:
            needs, entries, pending = self._judged.pop((task_id, created))
            known = [_meant(self._ends[need], created) for need in needs if need in self._ends]
            for entry in entries:
                if entry.verb is Verb.JUDGE and not all(_ended_at(ends, entry.at) for ends in known):
                    yield Violation(I17, task_id, "it was judged before all that it needs had ended", (entry.raw,))
            waits = pending and not (entries and entries[-1].verb is Verb.JUDGE)
            if waits and len(known) == len(needs) and all(statuses[-1].final for _, statuses in known):
                since = max([times[-1] for times, _ in known] + [entry.at for entry in entries])
                if now > quiet.later(since, WITHIN):
                    yield Violation(I17, task_id, f"all that it needs ended {now - since:.0f} s ago; nobody judged it")

    def forget(self, before: float) -> None:
        """Forget the needed tasks that ended before this time, unless a task that is not checked yet needs them."""
        needed = {need for needs, _, _ in self._judged.values() for need in needs}
        self._ends = {
            task_id: kept
            for task_id, lives in self._ends.items()
            if (kept := [life for life in lives if task_id in needed or life[0][-1] >= before or not life[1][-1].final])
        }


def _awaits_turn(stored: StoredTask) -> bool:
    """Return whether a rollback or clean-up waits for a task that it does not need."""
    return bool(stored.undoes) and stored.waits_for not in stored.needs


def _meant(lives: list[_Changes], created: float) -> _Changes:
    """Return the task that had an id when another one was created that needs it."""
    earlier = [life for life in lives if life[0][0] <= created]
    return max(earlier, key=lambda one: one[0][0]) if earlier else min(lives, key=lambda one: one[0][0])


def _allowed_rightly(life: TaskRecords, stored: StoredTask) -> Iterator[Violation]:
    """A failure counts as a success for other tasks only with `allowFailure`, and never after a cancel."""
    if stored.status is not Status.FAILED:
        return
    last = [entry.verb for entry in life.entries if entry.verb in (Verb.RETRY, Verb.CANCEL)][-1:]
    may_fail = stored.allows_failure and last != [Verb.CANCEL]
    if stored.cause and not may_fail:
        yield Violation(I17, life.task_id, "its failure was allowed without allowFailure, or after a cancel")
    elif may_fail and not (stored.cause or stored.approval or stored.on_server):
        yield Violation(I17, life.task_id, "it has allowFailure, but its failure was not allowed")


def _in_order(life: TaskRecords) -> Iterator[Violation]:
    """Between two retries a task is judged at most once, and assigned only after that."""
    judged: Entry | None = None
    stops, begun = life.stored and life.stored.group and life.stored.group.stop_after, False
    for entry in life.entries:
        begun = begun or entry.opens or entry.more.get("reason") in CHARGED
        if entry.verb is Verb.RETRY:
            judged, begun = None, False
        elif entry.more.get("inLineAgain"):
            # It had given up its turn of `oneAtATime`, to wait for another run of its work.
            judged = None
        elif entry.verb is Verb.JUDGE:
            # A stop skips the tasks of a group that hold a slot, or frees the slot of a returned attempt.
            if judged and not (stops and not begun and (entry.after.final or entry.attempt > judged.attempt)):
                yield Violation(I17, life.task_id, "it was judged twice", (judged.raw, entry.raw))
            judged = entry
        elif (entry.verb is Verb.ASSIGN or entry.opens) and judged is None:
            yield Violation(I17, life.task_id, "it was assigned before it was judged", (entry.raw,))


def _ended_at(ends: _Changes, at: float) -> bool:
    """Return whether a needed task had ended at a time. Changes in the same millisecond may be before or after it."""
    times, statuses = ends
    first, last = (max(0, bisect_right(times, at + margin) - 1) for margin in (-0.0005, 0.0005))
    return any(status.final for status in statuses[first : last + 1])

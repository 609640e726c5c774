"""Checks that a task with `lateAfter` is marked as late if it is, once, and never early: I26."""

from collections.abc import Iterator

from common.text.timestamps import to_seconds_or_zero
from dts_tools.doctor.history.fault_periods import FaultPeriods
from dts_tools.doctor.history.invariants import I26, Violation
from dts_tools.doctor.history.records import Entry, TaskRecords

WITHIN = 30.0
"""Within how many seconds a task-manager must notice that a task is late."""


def check_lateness(life: TaskRecords, *, now: float, quiet: FaultPeriods) -> Iterator[Violation]:
    """Yield each violation. `now` is the store's time."""
    stored, marks = life.stored, life.late_marks
    if stored is None or not (stored.late_after or marks):
        return
    evidence = tuple(mark.raw for mark in marks)
    if not stored.late_at:
        yield Violation(I26, life.task_id, "it has no time at which it is late", evidence)
        return
    ended = _end_by(life, stored.late_at)
    # If only its report came too late, the mark depends on whether the check was before the report.
    waited = any(0 < to_seconds_or_zero(entry.more.get("finishedAt", "")) <= stored.late_at for entry in life.entries)
    if len(marks) > 1:
        yield Violation(I26, life.task_id, f"it was marked as late {len(marks)} times", evidence)
    if marks and (early := stored.late_at - marks[0].at) > 0:
        yield Violation(I26, life.task_id, f"it was marked as late {early:.1f} s too early", evidence)
    elif marks and ended:
        yield Violation(I26, life.task_id, "it had ended in time, and was marked as late", (ended.raw, *evidence))
    elif not (marks or ended or waited) and now > quiet.later(max(stored.late_at, life.created), WITHIN):
        seen = "it had not ended in time, and is not marked as late"
        yield Violation(I26, life.task_id, seen, tuple(entry.raw for entry in life.entries[-1:]))


def _end_by(life: TaskRecords, time: float) -> Entry | None:
    """Return the entry that ended the task, if it was in a final status at that time."""
    before = [entry for entry in life.entries if entry.at <= time]
    return before[-1] if before and before[-1].after.final else None

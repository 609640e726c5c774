"""Checks that attempts with `onAgentLost: wait` are not released while they may still run: I20."""

from collections.abc import Iterator

from common.domain.status import Status, Verb
from dts_tools.doctor.history.invariants import I20, Violation
from dts_tools.doctor.history.records import Entry, TaskRecords
from dts_tools.doctor.history.runs import PRECISION


def check_waiting(life: TaskRecords) -> Iterator[Violation]:
    """Yield each running attempt that ended early, unless its agent reported that, and each false proof."""
    if life.stored is None or life.stored.waits_at_least is None:
        return
    for entry in life.entries:
        if entry.more.get("endedBy"):
            yield from _ran_after_proof(life, entry)
        left = entry.before is Status.RUNNING and entry.after is not Status.RUNNING
        started = life.granted(entry.attempt, Verb.START)
        if not left or entry.verb is Verb.REPORT or started is None or _proved_or_declared(entry):
            continue
        # From the task's own fields, and not from the bound that the store has noted, which could be wrong.
        if (early := started.at + life.stored.waits_at_least - entry.at) > 0:
            seen = f"attempt {entry.attempt} was taken back without a proof, {early:.0f} s before it had to be over"
            yield Violation(I20, life.task_id, seen, (started.raw, entry.raw))


def _ran_after_proof(life: TaskRecords, entry: Entry) -> Iterator[Violation]:
    for line in life.lines:
        if line.attempt == entry.attempt and line.wall > entry.at + PRECISION:
            seen = f"attempt {entry.attempt} still ran {line.wall - entry.at:.2f} s after the proof of its end"
            yield Violation(I20, life.task_id, seen, (entry.raw, str(line)))
            return


def _proved_or_declared(entry: Entry) -> bool:
    return bool(entry.more.get("endedBy") or entry.more.get("declaredLostBy"))

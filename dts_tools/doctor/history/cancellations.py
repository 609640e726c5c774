"""Checks that cancelled tasks never start, and that running ones are stopped soon: I14."""

from collections.abc import Iterator

from common.domain.status import Status, Verb
from dts_tools.doctor.history.fault_periods import FaultPeriods
from dts_tools.doctor.history.invariants import I14, Violation
from dts_tools.doctor.history.records import ClientCall, Entry, JournalLine, TaskRecords
from dts_tools.doctor.history.runs import PRECISION


def check_cancellations(life: TaskRecords, *, within: float, now: float, quiet: FaultPeriods) -> Iterator[Violation]:
    """Yield each violation. Running tasks must be stopped `within` so many seconds."""
    for number, entry in enumerate(life.entries):
        # A server step ends after its tasks: see step_waits.py.
        if entry.flags and entry.before is Status.RUNNING:
            following = next(iter(life.entries[number + 1 :]), None)
            # With `onAgentLost: wait` its agent may be unreachable, which the history does not show.
            due = max(entry.at, life.stored.wait_until if life.stored else 0.0)
            yield from _not_ended(life, entry, following, quiet.later(due, within), now)
        elif entry.verb is Verb.CANCEL and entry.after is Status.CANCELLED:
            yield from _started_after(life, entry.at, entry)
    for call in life.calls:
        if (call.op, call.outcome, call.answer) == ("cancel", "ok", "OK"):
            yield from _started_after(life, call.until, call)


def _not_ended(
    life: TaskRecords, asked: Entry, following: Entry | None, deadline: float, now: float
) -> Iterator[Violation]:
    ended = following.at if following else now
    if ended > deadline:
        seen = f"it ran for {ended - asked.at:.1f} s after the cancel request"
        yield Violation(I14, life.task_id, seen, tuple(map(str, filter(None, (asked, following)))))


def _started_after(life: TaskRecords, at: float, evidence: Entry | ClientCall) -> Iterator[Violation]:
    again = [entry.at for entry in life.entries if entry.verb is Verb.RETRY and entry.at >= at - PRECISION]
    until = min(again, default=float("inf"))
    for line in life.starts:
        if at + PRECISION < line.wall < until:
            yield _late(life, line, at, evidence)


def _late(life: TaskRecords, line: JournalLine, at: float, evidence: Entry | ClientCall) -> Violation:
    seen = f"attempt {line.attempt} was started {line.wall - at:.2f} s after it was CANCELLED"
    return Violation(I14, life.task_id, seen, (str(evidence), str(line)))

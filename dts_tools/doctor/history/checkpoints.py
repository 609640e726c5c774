"""Checks that progress comes from a running attempt, and reaches the next one: I49."""

from collections.abc import Iterator

from common.domain.status import Status, Verb
from common.text.formatting import json_object
from common.text.timestamps import to_seconds_or_zero
from dts_tools.doctor.history.invariants import I49, Violation
from dts_tools.doctor.history.records import TaskRecords


def check_checkpoints(life: TaskRecords, clock_jumped: float) -> Iterator[Violation]:
    """Yield each violation. Times of the store up to `clock_jumped` are not compared."""
    if life.stored and life.stored.progress_info:
        yield from _check_origin(life, life.stored.progress_info, clock_jumped)
    yield from _check_handover(life)


def _check_origin(life: TaskRecords, stored: str, clock_jumped: float) -> Iterator[Violation]:
    info = json_object(stored)
    attempt = info.get("attempt", 0)
    stored_at = to_seconds_or_zero(info.get("at", ""))
    for entry in life.entries:
        is_end = entry.attempt == attempt and entry.before is Status.RUNNING and entry.after is not Status.RUNNING
        if entry.verb is Verb.RETRY and entry.attempt >= attempt:
            seen = f"it kept the progress of attempt {attempt} through a manual retry"
            yield Violation(I49, life.task_id, seen, (stored, entry.raw))
        elif is_end and clock_jumped < entry.at < stored_at:
            seen = f"progress of attempt {attempt} was stored after that attempt had ended"
            yield Violation(I49, life.task_id, seen, (stored, entry.raw))


def _check_handover(life: TaskRecords) -> Iterator[Violation]:
    """A value is certain to be stored only if the result of its attempt is."""
    wrote = {line.attempt for line in life.lines if line.what == "checkpoint"}
    afresh = {line.attempt: line for line in life.lines if line.what == "afresh"}
    reported = None
    for entry in life.entries if wrote else ():
        if entry.verb is Verb.RETRY:
            reported = None
        elif entry.verb is Verb.REPORT and entry.attempt in wrote and entry.more.get("reason") == "EXIT_CODE":
            reported = entry
        elif entry.verb is Verb.ASSIGN and reported and entry.attempt in afresh:
            seen = f"attempt {entry.attempt} did not get the progress of attempt {reported.attempt}"
            yield Violation(I49, life.task_id, seen, (reported.raw, str(afresh[entry.attempt])))

"""Checks each change in a task's history: I3, I4, I5 and, within one task, I12."""

from collections.abc import Iterator, Sequence
from itertools import pairwise

from common.domain.status import Status, Verb, is_legal_transition
from dts_tools.doctor.history.holds import HoldPeriod, restores_before
from dts_tools.doctor.history.invariants import I3, I4, I5, I12, Invariant, Violation
from dts_tools.doctor.history.records import Entry, StoredTask, TaskRecords


def check_transitions(life: TaskRecords, holds: Sequence[HoldPeriod] = ()) -> Iterator[Violation]:
    """Yield each violation. Epochs start again with each of the `holds`."""
    if life.unreadable:
        yield Violation(I3, life.task_id, life.unreadable)
        return
    for invariant, seen, entries in _broken(life.entries, holds):
        yield Violation(invariant, life.task_id, seen, tuple(entry.raw for entry in entries))
    if seen := final_state_mismatch(life):
        yield Violation(I3, life.task_id, seen, tuple(entry.raw for entry in life.entries[-1:]))


def check_step_transitions(life: TaskRecords) -> Iterator[Violation]:
    """Yield the changes that are allowed only for another kind of task."""
    for seen, entry in _wrong_for_kind(life.stored, life.entries) if life.stored else ():
        yield Violation(I3, life.task_id, seen, (entry.raw,))


def final_state_mismatch(life: TaskRecords) -> str:
    """Return how the hash differs from the end of the history; '' if it does not."""
    stored, last = life.stored, life.entries[-1] if life.entries else None
    status, attempt = (last.after, last.attempt) if last else (None, 0)
    if stored is None or (stored.status, stored.attempt) == (status, attempt):
        return ""
    return f"it ends at {status}, attempt {attempt}; the hash says {stored.status}, attempt {stored.attempt}"


def _broken(entries: Sequence[Entry], holds: Sequence[HoldPeriod]) -> Iterator[tuple[Invariant, str, Sequence[Entry]]]:
    status: Status | None = None
    attempt = 0
    for number, entry in enumerate(entries):
        for invariant, seen in _wrong(entry, status, attempt):
            yield invariant, seen, entries[max(0, number - 1) : number + 1]
        status, attempt = entry.after, entry.attempt
    terms = [entry for entry in entries if epoch(entry)]
    for earlier, later in pairwise(terms):
        if epoch(later) < epoch(earlier) and restores_before(later.at, holds) == restores_before(earlier.at, holds):
            yield I12, f"epoch {epoch(later)} acts after epoch {epoch(earlier)}", [earlier, later]


def _wrong_for_kind(stored: StoredTask, entries: Sequence[Entry]) -> Iterator[tuple[str, Entry]]:
    is_open = False
    for entry in entries:
        # A step with a task opens too if another run has done its work (`once`).
        needs_server = entry.opens and not entry.more.get("done")
        if entry.verb is Verb.RESOLVE and not (stored.on_server if needs_server else stored.is_step):
            yield "a task-manager resolved it, but it is not such a step", entry
        elif entry.verb is Verb.ASSIGN and stored.on_server:
            yield "a server step was assigned to an agent", entry
        elif entry.verb is Verb.RESOLVE and entry.after is Status.SUCCESS and not is_open:
            yield "it succeeded without having started", entry
        elif entry.flags and entry.before is Status.PENDING and not is_open:
            yield "cancel took it from PENDING to PENDING", entry
        is_open = (is_open or entry.opens) and not entry.after.final


def _wrong(entry: Entry, status: Status | None, attempt: int) -> Iterator[tuple[Invariant, str]]:
    """Yield what is wrong with an entry, given the status and attempt before it."""
    if status is not None and status.final and entry.verb is not Verb.RETRY:
        yield I4, f"{entry.verb} after {status}"
    elif entry.before is not status:
        yield I3, f"it jumps from {status} to {entry.before}"
    elif not (entry.flags or is_legal_transition(entry.verb, entry.before, entry.after)):
        yield I3, f"{entry.verb} took it from {entry.before} to {entry.after}"
    if entry.attempt != attempt + (entry.verb is Verb.ASSIGN or entry.opens):
        yield I5, f"{entry.verb} has attempt {entry.attempt} after attempt {attempt}"


def epoch(entry: Entry) -> int:
    """Return the epoch of the leader that made the change; 0 if it was another caller."""
    term = entry.more.get("epoch", 0)
    return term if isinstance(term, int) else 0

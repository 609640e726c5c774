"""Checks that confirmed submissions are kept: I1, and the client's part of I11."""

from collections.abc import Iterator, Sequence

from dts_tools.doctor.history.invariants import I1, I11, Violation
from dts_tools.doctor.history.records import ClientCall, TaskRecords


def check_durability(life: TaskRecords, *, retention: float, now: float) -> Iterator[Violation]:
    """Yield each violation. Tasks may be deleted `retention` seconds after their end, but not before."""
    submissions = [call for call in life.calls if call.op == "submit"]
    stored = [call for call in submissions if call.outcome == "ok"]
    if life.stored is None:
        yield from _gone(life, [call for call in stored if now < call.until + retention])
    elif _refused(life, submissions, now):
        seen = "each answer to its client said that nothing was stored, but it exists"
        yield Violation(I11, life.task_id, seen, tuple(map(str, submissions)))
    else:
        yield from _others(life, life.stored.request_id, stored)


def _refused(life: TaskRecords, submissions: Sequence[ClientCall], now: float) -> bool:
    """Return whether all known answers to the client said that the request had no effect."""
    made = life.entries[0].at if life.entries else now
    return bool(submissions) and made < now and all(call.outcome == "fail" for call in submissions)


def _gone(life: TaskRecords, stored: Sequence[ClientCall]) -> Iterator[Violation]:
    if stored:
        yield Violation(I1, life.task_id, "a client got a confirmation, but the task does not exist", (str(stored[0]),))


def _others(life: TaskRecords, request_id: str, stored: Sequence[ClientCall]) -> Iterator[Violation]:
    for call in stored:
        if call.request_id and call.request_id != request_id:
            seen = f"a client got it for requestId {call.request_id!r}, and its own is {request_id!r}"
            yield Violation(I11, life.task_id, seen, (str(call),))

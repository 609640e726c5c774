"""Writes records by hand in a short notation, and runs the checker on them."""

import json
from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Any

from common.domain.status import Status
from dts_tools.doctor.history.checker import CheckSettings, HistoryChecker, InvariantResult
from dts_tools.doctor.history.client_log import ClientLog
from dts_tools.doctor.history.leftovers import Leftovers
from dts_tools.doctor.history.records import ClientCall, Entry, JournalLine, StoredTask, TaskRecords

DAWN = 1_800_000_000.0
"""The start time of all records."""
NOW = DAWN + 1000
SUBMIT = "0 submit - PENDING 0"
RUN = ("1 assign PENDING SCHEDULED 1", "2 start SCHEDULED RUNNING 1")
AGAIN = ("11 assign PENDING SCHEDULED 2", "12 start SCHEDULED RUNNING 2")
DONE = "5 report RUNNING SUCCESS 1"
DONE_AGAIN = "15 report RUNNING SUCCESS 2"
LOST = "6 requeue RUNNING PENDING 1 reason=AGENT_LOST"
FAILED = "6 report RUNNING PENDING 1 reason=EXIT_CODE"
ONCE, TWICE = ("2.1 start 1", "4 end 1"), ("2.1 start 1", "12.1 start 2", "14 end 2")
WHERE = {"agent": "agent-1", "boot": "b1"}


def stamp(seconds: float) -> str:
    return datetime.fromtimestamp(DAWN + seconds, UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def entry(step: str) -> Entry:
    """Parse 'seconds verb from to attempt [name=value …]'; '-' stands for a new task."""
    at, verb, before, after, attempt, *more = step.split()
    record: dict[str, Any] = {"at": stamp(float(at)), "verb": verb, "from": before.strip("-"), "to": after}
    record |= {"attempt": int(attempt), **(WHERE if verb == "assign" else {})}
    record |= {name: int(value) if value.isdecimal() else value for name, value in (one.split("=") for one in more)}
    return Entry.parse(json.dumps(record))


def lines(texts: Sequence[str], task_id: str) -> list[JournalLine]:
    """Parse 'seconds what attempt'."""
    words = [text.split() for text in texts]
    return [JournalLine(what, task_id, int(attempt), 7, float(at), DAWN + float(at)) for at, what, attempt in words]


def call(text: str) -> ClientCall:
    """Parse 'seconds op outcome task request [answer]'; '-' stands for unknown."""
    at, op, outcome, task_id, request_id, *answer = text.split()
    when = DAWN + float(at)
    return ClientCall(op, outcome, task_id.strip("-"), request_id.strip("-"), "".join(answer), when, when)


def task(
    *steps: str, task_id: str = "t", journal: Sequence[str] = (), calls: Sequence[str] = (), **stored: Any
) -> TaskRecords:
    """Create a task. Its hash matches the last step, or `stored`, if given; with None it has no hash."""
    entries = [entry(step) for step in steps]
    last = {"status": entries[-1].after, "attempt": entries[-1].attempt} if entries else {}
    hash_says = None if stored.pop("gone", False) else StoredTask(**{**last, "retries": 0, **stored})
    return TaskRecords(task_id, hash_says, entries, "", lines(journal, task_id), [call(text) for text in calls])


def outcomes(*lives: TaskRecords, left: Leftovers | None = None, **terms: Any) -> Sequence[InvariantResult]:
    log = ClientLog(call for one in lives for call in one.calls)
    journal: dict[str, list[JournalLine]] = {}
    for one in lives:
        journal.setdefault(one.task_id, []).extend(one.lines)
    checker = HistoryChecker(CheckSettings(**{"now": NOW, "all_journaled": True, **terms}), journal, log)
    for one in lives:
        checker.look(TaskRecords(one.task_id, one.stored, one.entries, late_marks=one.late_marks))
    return checker.finish(left)


def violations_of(*lives: TaskRecords, **terms: Any) -> list[str]:
    """Return every violation as text that begins with the invariant."""
    return [str(one) for outcome in outcomes(*lives, **terms) for one in outcome.violations]


def final(status: str, attempt: int = 1) -> dict[str, Any]:
    return {"status": Status(status), "attempt": attempt}

"""Compares the runs in a task's journal with the starts that the store granted: I6, I7, I8."""

from collections import defaultdict
from collections.abc import Iterator

from common.domain.status import Verb
from dts_tools.doctor.history.invariants import I6, I7, I8, Invariant, Violation
from dts_tools.doctor.history.records import Entry, JournalLine, TaskRecords

PRECISION = 0.05
"""How many seconds the clocks of two records may differ. Journals are precise to hundredths."""


def check_runs(life: TaskRecords, *, gate: bool) -> Iterator[Violation]:
    """Yield each violation. Without a `gate` (stage 3), agents start assigned tasks without permission."""
    begun: dict[int, list[JournalLine]] = defaultdict(list)
    # A request can reach its application late, so the other rules don't apply to it.
    requests = [line for line in life.lines if line.what == "called"]
    for line in (*life.starts, *requests):
        begun[line.attempt].append(line)
    for attempt, lines in begun.items():
        if len(lines) > 1:
            yield _of(life, I6, f"attempt {attempt} was started {len(lines)} times", *lines)
    yield from _overlaps(life)
    for line in life.starts:
        if violation := _ungranted(life, line, gate=gate):
            yield violation


def _overlaps(life: TaskRecords) -> Iterator[Violation]:
    for line in life.lines:
        if line.what == "overlap":
            yield _of(life, I7, f"attempt {line.attempt} overlaps another", line)
    latest: JournalLine | None = None
    for line in life.lines:
        if line.what not in ("start", "end"):
            continue
        if latest and line.attempt < latest.attempt:
            yield _of(life, I7, f"attempt {line.attempt} ran after attempt {latest.attempt} had started", latest, line)
        latest = line if latest is None or line.attempt > latest.attempt else latest


def _ungranted(life: TaskRecords, line: JournalLine, *, gate: bool) -> Violation | None:
    grant = life.granted(line.attempt, Verb.START if gate else Verb.ASSIGN)
    if grant is None:
        return _of(life, I8, f"attempt {line.attempt} was started without a grant", line)
    if line.wall and line.wall + PRECISION < grant.at:
        early = grant.at - line.wall
        return _of(life, I8, f"attempt {line.attempt} was started {early:.2f} s before its grant", line, grant)
    end = _end(life, grant)
    if end and line.wall > end.at + PRECISION:
        late = line.wall - end.at
        return _of(life, I8, f"attempt {line.attempt} was started {late:.2f} s after the task's end", end, line)
    return None


def _end(life: TaskRecords, grant: Entry) -> Entry | None:
    """The entry that first made the task final after that grant; of what was cancelled I14 speaks."""
    later = life.entries[life.entries.index(grant) :]
    end = next((entry for entry in later if entry.after.final), None)
    return end if end and end.verb is not Verb.CANCEL else None


def _of(life: TaskRecords, invariant: Invariant, seen: str, *shown: JournalLine | Entry) -> Violation:
    return Violation(invariant, life.task_id, seen, tuple(map(str, shown)))

"""Turns the records of a job into the work of its days."""

import json
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from stage5_ops.automation.open_work.days.columns import Columns
from stage5_ops.automation.open_work.days.model import DayReason, DayState, DayWork
from stage5_ops.automation.open_work.days.store import Record, StoredRow
from stage5_ops.automation.open_work.model import WorkRun, may_be_done, reason_of
from stage5_ops.automation.open_work.store import decode_closing, decode_run


@dataclass(slots=True)
class _Records:
    """All that is stored about one piece of work."""

    open: Record = field(default_factory=dict)
    done: Record = field(default_factory=dict)
    closed: Record = field(default_factory=dict)
    running: list[Record] = field(default_factory=list)

    @property
    def is_closed(self) -> bool:
        # An hourly job can fail, be closed, and succeed or fail again on the same day.
        done_at = self.done.get("endedAt") or self.done.get("began", "")
        return bool(self.closed) and not self.open and self.closed["at"] > done_at

    @property
    def state(self) -> DayState:
        if self.running:
            return "running"
        if self.open:
            return "unknown" if self.reason == "unknown" else "open"
        if self.is_closed:
            return "closed"
        return "done-twice" if self.done.get("repeats") else "done"

    @property
    def reason(self) -> DayReason | None:
        return None if self.running or not self.open else reason_of(self.open)

    @property
    def count(self) -> int:
        """An hourly job with `day: today` does the same work at each of its times."""
        successes = 0 if not self.done or self.done.get("repeats") else int(self.done.get("times", 1))
        unsettled = self.open or (self.running[0] if self.running else {})
        is_another_time = unsettled.get("isDue") and unsettled["plannedAt"] != self.done.get("plannedAt")
        return max(1, successes + bool(is_another_time))

    @property
    def origin(self) -> Record:
        """The record that says best which day this is. A run by hand has no planned time."""
        known = [record for record in (self.open, self.closed, self.done, *self.running) if "plannedAt" in record]
        scheduled = [record for record in known if _schedule_of(record)]
        return (scheduled or known or [self.done or self.closed or self.running[0]])[0]


class RecordedWork(NamedTuple):
    """A piece of work in the column of its day."""

    day: str
    work: DayWork
    is_whole_day: bool
    """Whether its steps work on that day, so that it covers all scheduled times of the day."""


def recorded_work(
    job_id: str, row: StoredRow, columns: Columns, sees: Callable[[str], bool], *, with_runs: bool
) -> Iterator[RecordedWork]:
    """Yield each piece of work with its day. `sees` says whether the caller may see what was done at a time."""
    rules = row["rules"]
    has_values = rules["days"] or (rules["passed"] and not rules["readsTime"])
    for work_id, records in _by_work(row).items():
        origin = records.origin
        params = json.loads(origin.get("params") or "{}")
        # A run by hand does no day of a job that needs a time (`counts` in work_ids.lua).
        counts = has_values or work_id.startswith("d") or _schedule_of(origin)
        day = columns.day_of(params, origin.get("plannedAt", ""), _schedule_of(origin), origin.get("day", ""))
        if not (counts and day):
            continue
        named = [*records.running, records.open, records.done, records.done.get("repeats") or {}, records.closed]
        is_seen = sees(min(filter(None, map(_time_of, filter(None, named))), default=""))
        work = DayWork(
            workId=work_id,
            state=records.state,
            count=records.count,
            params=params if is_seen else {},
            plannedAt=origin.get("plannedAt"),
            reason=records.reason,
            runs=newest_first(job_id, named) if is_seen and with_runs else [],
            closed=decode_closing(records.closed) if records.is_closed and sees(records.closed["at"]) else None,
            choice=f"{job_id}/{work_id}" if records.reason else None,
        )
        if is_seen and (schedule_id := _schedule_of(origin)):
            work["scheduleId"] = schedule_id
        if is_seen and with_runs and (pause := records.open.get("pause") or {}).get("reason"):
            work["pausedBy"] = pause.get("by", "")
            work["pauseReason"] = pause["reason"]
        if may_be_done(records.open):
            work["maybeDone"] = True
        yield RecordedWork(day, work, is_whole_day="day" in origin)


def newest_first(job_id: str, records: Sequence[Record]) -> list[WorkRun]:
    """Return the runs that these records name, each once."""
    runs = {record["run"]: decode_run(job_id, record) for record in records if "run" in record}
    return sorted(filter(None, runs.values()), key=lambda run: -(run["number"] or 0))


def _by_work(row: StoredRow) -> dict[str, _Records]:
    found: dict[str, _Records] = defaultdict(_Records)
    # An earlier release may have opened work without removing it from `undone`, so `open` has to come later.
    for name, text in sorted(row["records"].items(), reverse=True):
        kind, _, work_id = name.partition(":")
        record = json.loads(text)
        if kind == "closed":
            found[work_id].closed = record
        elif kind != "done":
            found[work_id].open = record
        elif not record.get("otherWork"):
            found[work_id].done = record
    for run in row["running"]:
        # Its run may have been deleted.
        if "createdAt" in run:
            found[run["work"]].running.append({"plannedAt": run["createdAt"], **run})
    return found


def _schedule_of(record: Record) -> str | None:
    schedule_id: str | None = record.get("schedule") or record.get("standsInFor")
    return schedule_id


def _time_of(record: Record) -> str:
    return str(record.get("createdAt") or record.get("began") or record.get("plannedAt") or "")

"""Turns records into the work and the cells of the table of days."""

from collections.abc import Callable, Iterable, Sequence
from typing import cast, get_args

from stage5_ops.automation.open_work.days.model import NOT_DONE, Day, DayReason, DayState, DayWork, OtherSuccess
from stage5_ops.automation.open_work.days.store import WorkOfRun
from stage5_ops.automation.open_work.model import WorkRun
from stage5_ops.automation.open_work.records import Record, decode_run

Sees = Callable[[str], bool]
"""Says whether the caller may see what a job did at a time."""

URGENCY = {state: position for position, state in enumerate(get_args(DayState))}
STATES: dict[DayReason, DayState] = {
    "unknown": "unknown",
    "waiting": "running",
    "not-recorded": "no-record",
    "dropped": "no-record",
    "before-job": "no-record",
    "later": "not-due",
    "no-catch-up": "not-due",
    "no-time": "not-due",
}
"""The state for each reason that does not mean `open`."""


def recorded_work(record: Record, sees: Sees) -> DayWork:
    """Return the work of a record that has a status."""
    fields = record.fields
    status = record.status
    is_repeated = status == "done" and "repeats" in fields
    runs = [run for run in (record.running, *map(fields.get, ("run", "success", "repeats"))) if run]
    is_seen = sees(min((run["createdAt"] for run in runs if "createdAt" in run), default=fields["decidedAt"]))
    work = without_record(None)
    work["workId"] = record.piece.work_id
    work["plannedAt"] = record.piece.planned_at
    work["period"] = record.piece.period.label
    _add_marks(work, record)
    if status in ("done", "closed", "running"):
        work["state"] = "done-twice" if is_repeated else cast(DayState, status)
    else:
        set_reason(work, _reason_of(record))
    if status == "done" and not is_repeated:
        # An hourly job with `day: today` does the same work at each of its times.
        work["count"] = max(1, int(fields.get("times", 1)))
    if status == "closed" and sees(fields["decidedAt"]):
        work["closed"] = record.closing
    if work["state"] in NOT_DONE and status != "blocked":
        work["choice"] = f"{record.piece.job_id}/{record.piece.work_id}"
    if is_seen:
        _add_details(work, record, runs)
    if is_seen and record.other_success and sees(record.other_success.fields["decidedAt"]):
        work["otherSuccesses"] = _other_successes(record, record.other_success)
    return work


def _add_marks(work: DayWork, record: Record) -> None:
    if record.waits_in_repair:
        work["inRepair"] = True
    if record.fields["state"] == "outdated" and record.status in ("outdated", "blocked"):
        work["outdated"] = True


def _reason_of(record: Record) -> DayReason:
    if record.status != "blocked":
        return cast(DayReason, record.status)
    if not record.waits_for:
        return "waiting"
    return "leader" if record.waits_for["state"] == "open" else "later"


def without_record(reason: DayReason | None, count: int = 1) -> DayWork:
    """Return work that has no record, or with the count 0 an entry that only explains a day."""
    work = DayWork(
        workId="", state="open", count=count, params={}, plannedAt=None, reason=None, runs=[], closed=None, choice=None
    )
    if reason:
        set_reason(work, reason)
    return work


def set_reason(work: DayWork, reason: DayReason) -> None:
    """Set the reason of some work, and the state that belongs to it."""
    work["reason"] = reason
    work["state"] = STATES.get(reason, "open")


def urgency(work: DayWork) -> tuple[int, bool, bool, str, str]:
    """Return a key that sorts the most urgent work first."""
    rank = URGENCY[work["state"]]
    return rank, "inRepair" in work, "outdated" in work, work["plannedAt"] or "", work["reason"] or ""


def hour_states(hours: Sequence[str], pieces: Sequence[DayWork]) -> list[DayState]:
    """Return the state of each of these hours. Of several pieces for one hour, the first decides."""
    states: dict[str, DayState] = {}
    for work in pieces:
        states.setdefault(work.get("period", ""), "running" if "inRepair" in work else work["state"])
    return [states.get(hour, "no-record") for hour in hours]


def cell_of(day: str, pieces: Sequence[DayWork]) -> Day:
    """Return the cell for some work, of which the most urgent comes first."""
    unplanned = [work for work in pieces if "inRepair" not in work]
    cell = Day(
        day=day,
        state=pieces[0]["state"],
        reason=pieces[0]["reason"],
        count=sum(work["count"] for work in pieces),
        notDone=sum(work["state"] in NOT_DONE for work in pieces),
        repairable=any(work["choice"] for work in unplanned),
    )
    if "waitsFor" in pieces[0]:
        cell["waitsFor"] = pieces[0]["waitsFor"]
    if "outdated" in pieces[0]:
        cell["outdated"] = True
    if len(unplanned) < len(pieces) and not any(work["state"] in (*NOT_DONE, "running") for work in unplanned):
        cell["inRepair"] = True
    return cell


def newest_first(job_id: str, runs: Iterable[WorkOfRun], known: Iterable[WorkRun] = ()) -> list[WorkRun]:
    """Return these runs and the `known` ones, each once."""
    decoded = filter(None, (decode_run(job_id, run) for run in runs))
    by_name = {run["name"]: run for run in (*known, *decoded)}
    return sorted(by_name.values(), key=lambda run: -(run["number"] or 0))


def _add_details(work: DayWork, record: Record, runs: Sequence[WorkOfRun]) -> None:
    piece = record.piece
    work["params"] = dict(piece.params)
    work["runs"] = newest_first(piece.job_id, runs)
    if piece.schedule_id:
        work["scheduleId"] = piece.schedule_id
    if work["reason"] == "paused" and (pause := record.fields.get("pause")):
        work["pausedBy"] = pause.get("by", "")
        work["pauseReason"] = pause["reason"]


def _other_successes(record: Record, other: Record) -> list[OtherSuccess]:
    own = record.piece.params
    differing = {name: value for name, value in other.piece.params.items() if value != own.get(name)}
    run = other.run("success")
    return [OtherSuccess(run=run, params=differing)] if run else []

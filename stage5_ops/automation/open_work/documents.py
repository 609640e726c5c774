"""Turns records into the documents of the API."""

from collections.abc import Mapping, Sequence
from typing import Any

from common.features.stage5.teams.names import Names
from stage5_ops.automation.open_work.model import OpenWork, Reason, WorkCause, WorkState
from stage5_ops.automation.open_work.records import Record
from stage5_ops.automation.open_work.rules.periods import dates_among
from stage5_ops.automation.open_work.rules.pieces import Piece
from stage5_ops.automation.open_work.rules.rule import Rule


def open_work_of(record: Record, reason: Reason, rule: Rule, names: Names, followers: Sequence[str]) -> OpenWork:
    """Return open work for a caller with these `names`. `followers` are the jobs that owe each day after it."""
    piece = record.piece
    fields = record.fields
    # A run from before the job's adoption belongs to the project `default`.
    is_seen = names.saw(piece.job_id, fields.get("run", {}).get("createdAt") or fields["decidedAt"])
    details = record if is_seen else Record({"job": piece.job_id})
    pause = details.fields.get("pause", {})
    work = OpenWork(
        jobId=piece.job_id,
        kind=rule.kind,
        workId=piece.work_id,
        project=names.project(piece.job_id),
        params=dict(piece.params) if is_seen else {},
        dated=rule.is_dated,
        days=_days(rule, piece),
        followers=list(followers),
        plannedAt=piece.planned_at,
        schedule=piece.schedule_id,
        run=details.run(),
        reason=reason,
        supersededBy=_name(record, "supersededBy"),
        hasRun=bool(fields.get("canRetry")),
        leftOutByPause=reason == "paused",
        pausedBy=pause.get("by"),
        pauseReason=pause.get("reason"),
        failures=int(fields.get("failures", 0)),
        since=record.open_since,
        failedAt=fields["decidedAt"],
        partlyDoneBy=_partly_done_by_other(details) or None,
        cause=_cause(details.fields["cause"]) if "cause" in details.fields else None,
        running=record.running_run,
    )
    if record.waits_in_repair:
        work["inRepair"] = True
    if rule.is_removed:
        work["removed"] = True
    if rule.period_type == "hour" and piece.period.day:
        work["dayOfHour"] = piece.period.day
    if record.other_success and is_seen:
        work["otherSuccess"] = _name(record.other_success, "success") or ""
    return work


def state_of(rule: Rule, piece: Piece, record: Record | None, run: str = "") -> WorkState:
    """Return what has become of some work. `run` is the `RunRef.member` of the run that was asked about, if any."""
    record = record or Record({"job": piece.job_id, "state": "missed"})
    status = record.settled_or_reason
    return WorkState(
        jobId=piece.job_id,
        workId=piece.work_id,
        dated=rule.is_dated,
        once=rule.mode == "once",
        open=record.reason is not None,
        reason=record.reason,
        leftOutByPause=record.reason == "paused",
        doneBy=record.run("success") if status == "done" else None,
        timesDone=int(record.fields.get("times", 0)) if status == "done" else 0,
        running=record.running_run,
        closed=record.closing if status == "closed" else None,
        partlyDoneBy=_partly_done_by(record, run),
        run=run,
    )


def _days(rule: Rule, piece: Piece) -> list[str]:
    period = piece.period
    if period.is_due_time and period.label != period.day:
        return [piece.planned_at]
    return dates_among(piece.params, rule.days) or ([period.label] if period.label else [])


def _name(record: Record, field: str) -> str | None:
    run = record.run(field)
    return run["name"] if run else None


def _partly_done_by(record: Record, run: str) -> str:
    """Return the name of another run than this one that has done some steps, or ''."""
    is_other = record.fields.get("partlyDoneBy", {}).get("run") != run
    return (_name(record, "partlyDoneBy") or "") if is_other else ""


def _partly_done_by_other(record: Record) -> str:
    return _partly_done_by(record, record.fields.get("run", {}).get("run", ""))


def _cause(cause: Mapping[str, Any]) -> WorkCause:
    return WorkCause(taskId=cause["taskId"], reason=cause.get("reason"), exitCode=cause.get("exitCode"))

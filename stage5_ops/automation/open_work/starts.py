"""Gives a new run its piece of work, and says what may stop it at the gate (scripts/gate.lua)."""

import json
from dataclasses import dataclass
from typing import Literal

from common.domain.errors import InvalidSchedule
from common.features.schedules.runs import BACKFILL, MANUAL, PendingRun
from common.features.schedules.schedule import Schedule
from common.features.schedules.stage5 import stored_calendars
from common.features.stage5.jobs.job_run import MayBeRun
from common.features.stage5.teams.stored_run import StoredRun
from common.store.tasks import TaskStore
from stage5_ops.automation.open_work.manual_starts import scheduled_success, state_as_step, with_same_values
from stage5_ops.automation.open_work.owed.marks import Times, times_of_series
from stage5_ops.automation.open_work.record_store import RecordStore
from stage5_ops.automation.open_work.records import Record
from stage5_ops.automation.open_work.rules.periods import period_at
from stage5_ops.automation.open_work.rules.pieces import Moment, Piece, piece_of, under_rule
from stage5_ops.automation.open_work.rules.rule import Params, Rule
from stage5_ops.automation.open_work.updates import Updates

Starter = Literal["person", "schedule", "backfill", "leader", "step"]
_MAY_BE_DONE = ("done", "unknown", "forgotten", "running")


@dataclass(frozen=True, slots=True)
class WorkStart:
    """How a run is started."""

    by: Starter
    moment: Moment
    is_owed: bool = False
    """Whether a schedule has asked for it, so that it is open if it fails."""
    piece: Piece | None = None
    """Its work, if a repair has chosen that."""


def piece_field(store: TaskStore, rule: Rule, params: Params, start: WorkStart) -> str:
    """Return the field `piece` of a new run, or '' if it does none of its job's work. Raises Unavailable."""
    piece = under_rule(rule, start.piece) if start.piece else piece_of(rule, params, start.moment)
    if piece is None:
        return ""
    if rule.is_dated and start.by == "person":
        # After a restore, this may make its day unknown.
        Updates(store).catch_up([rule.job_id])
    if rule.mode == "all" and start.by == "person" and not (start.is_owed or start.piece):
        piece = with_same_values(store, piece)
    document = piece.document() | {"isOwed": start.is_owed, "startsByItself": bool(rule.schedules or rule.leader)}
    if rule.is_dated and start.by in ("person", "backfill") and not start.piece:
        document |= state_as_step(store, piece)
    if rule.inputs and start.by == "person" and not (start.is_owed or start.piece):
        document["openInput"] = _open_input(store, rule, piece)
    if rule.mode == "all":
        document |= _exceptions(store, rule, piece, start)
    return json.dumps({name: value for name, value in document.items() if value})


def with_piece[Run: MayBeRun](store: TaskStore, rule: Rule, run: Run, start: WorkStart) -> Run:
    """Return a new task or workflow with its piece. Raises Unavailable."""
    params = run.job_run.params if run.job_run else {}
    return run.with_start_field(StoredRun.piece_json.name, piece_field(store, rule, params, start))


def scheduled_start(schedule: Schedule, schedule_id: str, turn: PendingRun) -> WorkStart:
    """Return the start of one time of a schedule."""
    starters: dict[str, Starter] = {"": "schedule", BACKFILL: "backfill", MANUAL: "person"}
    return WorkStart(starters[turn.how], Moment(turn.time, schedule.timezone, turn.time, schedule_id), is_owed=True)


def with_scheduled_piece[Run: MayBeRun](
    store: TaskStore, schedule: Schedule, schedule_id: str, turn: PendingRun, run: Run
) -> Run:
    """Like `with_piece`, for the run of a schedule."""
    rule = Updates(store).rule(schedule.job or schedule_id)
    return with_piece(store, rule, run, scheduled_start(schedule, schedule_id, turn))


def _open_input(store: TaskStore, rule: Rule, piece: Piece) -> str:
    """Return the job and the period of an input without which a person must insist, or ''.

    A job that can choose its own period may work on days from before its leader, so only an open input stops it.
    """
    missing = Updates(store).inputs().missing(rule, piece)
    is_in_the_way = missing and (rule.needs_inputs or missing.kind in ("open", "running"))
    return f"{missing.job} {missing.period}" if missing and is_in_the_way else ""


def _exceptions(store: TaskStore, rule: Rule, piece: Piece, start: WorkStart) -> dict[str, object]:
    """Return the repeats that are meant, in a job without `once`.

    `passes` has the states that don't stop this start. `isProvisional` says that a schedule will ask for it again.
    """
    if start.by == "step":
        # The gate takes the rest from the run around it.
        schedules = _schedules_asking(store, rule, piece)
        return {"isOnlyManual": rule.is_only_manual, "mayBeTrial": _is_trial(store, rule, piece, schedules)}
    if start.by == "leader" and rule.inputs and start.moment.day:
        # Work that is done runs again only once it is outdated.
        return {"passes": "unknown"}
    if start.by == "leader":
        if not piece.period.label or (rule.leader and rule.leader.when != "success"):
            return {"passes": " ".join([*_MAY_BE_DONE, "closed"])}
        # Its input is newer than its last run, unless the leader has only repaired a day before the last `inputDay`.
        return {"passes": " ".join(_MAY_BE_DONE), "inputDay": start.moment.day}
    schedules = _schedules_asking(store, rule, piece)
    if start.by == "schedule":
        has_several = _count_times(rule, piece, schedules, after=0) > 1
        has_later = bool(schedules) and _count_times(rule, piece, schedules, start.moment.time) > 0
        return {
            "passes": " ".join([*_MAY_BE_DONE, "closed"]) if has_several else "",
            "isProvisional": has_several and has_later,
            "repeatsSteps": has_several or rule.unit == "time",
        }
    exceptions: dict[str, object] = {
        "isProvisional": _is_trial(store, rule, piece, schedules),
        "isOnlyManual": rule.is_only_manual,
        "repeatsSteps": rule.unit == "time",
    }
    other = _other_success(store, rule, piece, start)
    if other and (run := other.run("success")):
        exceptions["otherSuccess"] = run["name"]
    return exceptions


def _is_trial(store: TaskStore, rule: Rule, piece: Piece, schedules: list[Times]) -> bool:
    """Return whether its period is not over, and one of these schedules will still ask for it."""
    if not schedules:
        return False
    now = store.now()
    return piece.period.label >= _current_period(schedules, now) and _count_times(rule, piece, schedules, now) > 0


def _other_success(store: TaskStore, rule: Rule, piece: Piece, start: WorkStart) -> Record | None:
    """Return a success with other values, which may have been the same work."""
    if start.by == "backfill":
        return next(iter(RecordStore(store).other_successes(rule, [piece]).get(piece.work_id, ())), None)
    return None if start.is_owed or start.piece else scheduled_success(store, rule, piece)


def _schedules_asking(store: TaskStore, rule: Rule, piece: Piece) -> list[Times]:
    """Return the schedules that have times for this series of work, unless each time is work of its own."""
    if rule.unit == "time" or not piece.period.label:
        return []
    try:
        return times_of_series(rule, stored_calendars(store.redis, store.keys), piece)
    except InvalidSchedule:
        # That schedule starts nothing until its calendar is back.
        return []


def _count_times(rule: Rule, piece: Piece, schedules: list[Times], after: float) -> int:
    """Return 0, 1 or 2 for how many times after this one ask for the piece. With a fixed date, all do."""
    if not schedules:
        return 0 if rule.unit == "time" else 2
    return min(2, sum(len(each.runs_of(piece.period.label, after)) for each in schedules))


def _current_period(schedules: list[Times], now: float) -> str:
    return period_at(now, [count._replace(shift=0) for each in schedules for count in each.counts])

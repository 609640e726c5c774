"""Starts work that has no run to retry, like a day that was missed, paused or rolled back.

If possible, it starts in the way that it would have: as a follower, or as the run of its schedule for that time.
Otherwise it is a new run of the job with the values of the record.
"""

import json
from collections.abc import Callable, Sequence
from dataclasses import replace
from datetime import date

from common.domain.errors import InvalidJob
from common.domain.status import Answer
from common.features.admission.work import Way
from common.features.schedules.admission import scheduled_run
from common.features.schedules.runs import BACKFILL, PendingRun, run_fields
from common.features.schedules.store import ScheduleChange
from common.features.workflows.admission import admit_run
from common.features.workflows.workflow import Workflow
from common.store.tasks import TaskStore
from common.text.timestamps import to_seconds
from stage5_ops.automation.jobs.flows.followers import follower_cause, follower_fields
from stage5_ops.automation.jobs.flows.run_ends import RunEnd
from stage5_ops.automation.jobs.references.checks import stored_jobs
from stage5_ops.automation.jobs.references.runs import find, resolve_workflow, with_time
from stage5_ops.automation.jobs.runs import Revision, RunRequest, build_run
from stage5_ops.automation.jobs.starting import Cause, JobStarter, Start
from stage5_ops.automation.jobs.store import JobStore
from stage5_ops.automation.jobs.values import read_params
from stage5_ops.automation.open_work.records import Record
from stage5_ops.automation.open_work.rules.periods import DayCount, dates_among, day_at, first_time_of, shifts_in
from stage5_ops.automation.open_work.rules.pieces import Piece, scheduled_piece
from stage5_ops.automation.open_work.rules.rule import Params, Rule
from stage5_ops.automation.repairs.reasons import reason

StartRun = Callable[[str, str], Answer]
"""Takes the item's ticket, and who has started the repair."""


def prepare_first_run(store: TaskStore, rule: Rule, record: Record, project: str) -> StartRun:
    """Return the function that starts it. This writes nothing. Raises Rejected if it can't run, and Unavailable."""
    if start_run := _as_scheduled_run(store, rule, record.piece):
        return start_run
    if rule.kind == "schedule":
        raise InvalidJob(reason("gone")["text"])
    revision = find(stored_jobs(store), rule.job_id)
    start, cause = _as_follower(store, rule, revision, record) or _as_new_run(rule, record.piece)
    zone = cause.timezone or rule.zone_for(start.params)
    time = _time_on_day(record.piece, cause.time, _counts(rule, start.params, zone))
    start = replace(start, revision=revision.number)
    cause = replace(cause, time=time, timezone=zone, project=project)
    _check_admission(store, revision, start, cause)

    def start_caused(ticket: str, _by: str) -> Answer:
        fields = (*cause.fields, "repair", ticket, "plannedAt", record.piece.planned_at)
        return JobStarter(store).start_caused(start, replace(cause, fields=fields))

    return start_caused


def _as_scheduled_run(store: TaskStore, rule: Rule, piece: Piece) -> StartRun | None:
    """Return None unless its schedule still gives this work, and has no run for that time."""
    schedule = rule.schedule(piece.schedule_id)
    (stored,) = store.schedules([piece.schedule_id]) if schedule else [None]
    if not (schedule and stored):
        return None
    time = to_seconds(piece.planned_at)
    if rule.kind == "schedule":
        # Without a job, there is no other way to start it.
        time = _time_on_day(piece, time, rule.counts_of(schedule))
    turn = PendingRun(int(time), BACKFILL)
    run_id = turn.run_of(piece.schedule_id)
    is_same_work = scheduled_piece(rule, schedule, time).work_id == piece.work_id
    if not is_same_work or store.get(run_id) or store.workflows([run_id])[0]:
        return None
    run = scheduled_run(store, stored.schedule, stored.due, turn, Way.RUN)
    if isinstance(run, Workflow):
        # It raises if no machine fits a step. The schedule would only wait, and report that as its own trouble.
        store.workflow_args(run_id, run)
    change = ScheduleChange(piece.schedule_id, stored.due.revisions, stored.overlap, run=(turn, run))
    return lambda ticket, by: store.act_on_schedules([change], by, repair=ticket)[0].answer


def _as_follower(store: TaskStore, rule: Rule, revision: Revision, record: Record) -> tuple[Start, Cause] | None:
    """Return None unless it was left out as a follower, and still follows that job."""
    left_out = record.fields.get("follower")
    end = RunEnd.parse(left_out["ended"]) if left_out else None
    if not (left_out and end and end.job_id in rule.leaders):
        return None
    given = {name: value for name, value in json.loads(left_out["given"]).items() if name in rule.defaults}
    fields = follower_fields(JobStore(store), revision, left_out["member"], given, end)
    cause = follower_cause(fields, end, json.loads(left_out["untrusted"]), record.piece)
    return Start(rule.job_id, _own_values(rule, record.piece) | given, end.started_by), cause


def _as_new_run(rule: Rule, piece: Piece) -> tuple[Start, Cause]:
    schedule = rule.schedule(piece.schedule_id)
    planned = to_seconds(piece.planned_at)
    cause = Cause(
        fields=(),
        jobs=(),
        time=planned,
        timezone=schedule.timetable.timezone if schedule else "",
        scheduled=(piece.schedule_id, PendingRun(int(planned), BACKFILL)) if piece.schedule_id else None,
        untrusted=_taken_from_steps(rule),
        piece=piece,
    )
    return Start(
        rule.job_id, _own_values(rule, piece), f"schedule:{piece.schedule_id}" if piece.schedule_id else "server"
    ), cause


def _own_values(rule: Rule, piece: Piece) -> dict[str, object]:
    """Return the values that make it this work. The other parameters get the defaults that they have now."""
    names = {*rule.keys, *rule.dates, *piece.chosen}.intersection(rule.defaults)
    values = {name: value for name, value in piece.params.items() if name in names and value is not None}
    has_lost_its_date = piece.period.day and not (piece.period.is_due_time or dates_among(values, rule.days))
    if has_lost_its_date and len(rule.days) == 1:
        # The parameter was renamed.
        values[rule.days[0]] = piece.period.day
    return values


def _taken_from_steps(rule: Rule) -> list[str]:
    """Without the run that a follower has followed, nobody knows whether its steps were trusted."""
    passed = rule.leader.params if rule.leader else {}
    return [name for name, value in passed.items() if isinstance(value, dict) and "task" in value]


def _counts(rule: Rule, given: Params, zone: str) -> list[DayCount]:
    """Return how a run with these values counts its day from the time; nothing if it is given its day."""
    if dates_among(given, rule.days):
        return []
    shifts = [shift for name in rule.days for shift in shifts_in(rule.defaults.get(name))]
    return [DayCount(rule.timezone or zone or "UTC", shift) for shift in shifts] or rule.step_counts(zone)


def _time_on_day(piece: Piece, time: float, counts: Sequence[DayCount]) -> float:
    """Return this time, or another one if a run that counts from it would no longer work on the piece's day."""
    period = piece.period
    if not (counts and period.day) or period.is_due_time or str(day_at(time, counts)) == period.day:
        return time
    return first_time_of(date.fromisoformat(period.day), counts)


def _check_admission(store: TaskStore, revision: Revision, start: Start, cause: Cause) -> None:
    """The start checks this too, but a plan must not promise a run that will be refused."""
    request = RunRequest(
        start.job_id, start.by, cause.time, read_params(revision.job.params, start.params), cause.timezone
    )
    run = build_run(revision, request).in_project(cause.project)
    if isinstance(run, Workflow):
        run = resolve_workflow(stored_jobs(store), run, request)
        run = with_time(run, *cause.scheduled) if cause.scheduled else run
    elif cause.scheduled:
        run = run.model_copy(update=run_fields(run, *cause.scheduled))
    admit_run(store, run, Way.RUN)

"""Starts work that has no run to retry, like a day that was missed or paused.

It starts in the way that it would have: as the run of its schedule for that time, or as the follower of that run.
"""

import json
from collections.abc import Callable, Mapping

from common.domain.errors import InvalidJob
from common.domain.status import Answer
from common.features.admission.work import Way
from common.features.schedules.admission import scheduled_run
from common.features.schedules.runs import BACKFILL, PendingRun
from common.features.schedules.store import ScheduleChange
from common.features.workflows.admission import admit_run
from common.features.workflows.workflow import Workflow
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from common.text.timestamps import to_seconds
from stage5_ops.automation.gaps.left_out_store import LeftOutFollower, LeftOutStore
from stage5_ops.automation.jobs.flows.followers import RunEnd, follower_fields, follower_params
from stage5_ops.automation.jobs.references.checks import stored_jobs
from stage5_ops.automation.jobs.references.runs import find, resolve_workflow, step_day_of
from stage5_ops.automation.jobs.runs import Revision, RunRequest, build_run
from stage5_ops.automation.jobs.starting import Cause, JobStarter, Start
from stage5_ops.automation.jobs.step_days import job_step_day
from stage5_ops.automation.jobs.store import JobStore
from stage5_ops.automation.jobs.values import read_params
from stage5_ops.automation.open_work.model import OwnerKind
from stage5_ops.automation.open_work.store import OpenWorkStore, PlannedRun
from stage5_ops.automation.repairs.store import Item

StartRun = Callable[[str, str], Answer]
"""Takes the item's ticket, and who has started the repair."""


def prepare_first_run(store: TaskStore, item: Item) -> StartRun:
    """Return the function that starts it. This writes nothing. Raises Rejected if it can't run, and Unavailable."""
    if left_out := LeftOutStore(store).follower(item.job_id, item.work_id):
        return _as_follower(store, item, left_out)
    return _as_scheduled_run(store, item)


def _as_scheduled_run(store: TaskStore, item: Item) -> StartRun:
    (stored,) = store.schedules([item.schedule])
    if not stored or (stored.schedule.job or item.schedule) != item.job_id:
        raise _changed()
    turn = PendingRun(int(to_seconds(item.planned_at)), BACKFILL)
    run = scheduled_run(store, stored.schedule, stored.due, turn, Way.RUN)
    _check_same_work(store, item, run.job_run.params if run.job_run else {}, step_day_of(run))
    run_id = turn.run_of(item.schedule)
    if store.get(run_id) or store.workflows([run_id])[0]:
        # Before a change, the run of this time has done another day.
        raise _changed()
    if isinstance(run, Workflow):
        # It raises if no machine fits a step. The schedule would only wait, and report that as its own trouble.
        store.workflow_args(run_id, run)
    change = ScheduleChange(item.schedule, stored.due.revisions, stored.overlap, run=(turn, run))
    return lambda ticket, by: store.act_on_schedules([change], by, repair=ticket)[0].answer


def _as_follower(store: TaskStore, item: Item, left_out: LeftOutFollower) -> StartRun:
    end = RunEnd.parse(left_out.ended)
    revision = find(stored_jobs(store), item.job_id)
    if not revision.job.after or revision.job.after.job != end.job_id:
        raise _changed()
    given = json.loads(left_out.given)
    _check_same_work(
        store, item, follower_params(revision, given, end), job_step_day(stored_jobs(store), revision.job, end.time)
    )
    request = RunRequest(item.job_id, end.started_by, end.time, read_params(revision.job.params, given))
    _check_admission(store, item, revision, request)
    start = Start(item.job_id, given, end.started_by, revision=revision.number)

    def start_run(ticket: str, _by: str) -> Answer:
        fields = follower_fields(JobStore(store), revision, left_out.member, given, end)
        fields += ["repair", ticket, "work", item.work_id, "plannedAt", item.planned_at]
        cause = Cause(tuple(fields), end.jobs, end.time, untrusted=json.loads(left_out.untrusted))
        return JobStarter(store).start_caused(start, cause)

    return start_run


def _check_admission(store: TaskStore, item: Item, revision: Revision, request: RunRequest) -> None:
    """The start checks this too, but a plan must not promise a run that will be refused."""
    run = build_run(revision, request).in_project(item.project)
    admit_run(store, resolve_workflow(stored_jobs(store), run, request) if isinstance(run, Workflow) else run, Way.RUN)


def _check_same_work(store: TaskStore, item: Item, values: Mapping[str, object], day: str) -> None:
    kind: OwnerKind = "job" if item.revision else "schedule"
    (work,) = OpenWorkStore(store).of_planned(item.job_id, [PlannedRun(values, to_seconds(item.planned_at), day)], kind)
    if work["workId"] != item.work_id:
        raise _changed()


def _changed() -> InvalidJob:
    english = (
        "its job or schedule was changed since, and no longer starts this work; "
        "run the job with these parameters, or close the work"
    )
    return InvalidJob(phrase("repairs.changed-after-pause", english))

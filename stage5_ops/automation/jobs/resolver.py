"""The part of this plug-in that schedules and workflows call if they name a job."""

import re
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import NamedTuple

from common.domain.errors import InvalidSchedule, InvalidWorkflow, Unavailable
from common.domain.status import Answer
from common.domain.task import Submission
from common.features.admission.mistake import Mistake
from common.features.admission.refusal import refuse
from common.features.admission.work import Way
from common.features.schedules.runs import PendingRun
from common.features.schedules.schedule import Schedule
from common.features.schedules.stage5 import Jobs as ScheduleJobs
from common.features.stage5.teams.store import read_projects
from common.features.stage5.trust import Trust
from common.features.workflows.admission import admit_run
from common.features.workflows.rollbacks import unclear_rollbacks
from common.features.workflows.stage5 import Jobs as WorkflowJobs
from common.features.workflows.store import StoredWorkflow
from common.features.workflows.workflow import Workflow
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from dts_client.status import Submitted
from stage5_ops.automation.jobs.change_warnings import Changes
from stage5_ops.automation.jobs.changes import refuse_lost_work
from stage5_ops.automation.jobs.errors import InvalidParams
from stage5_ops.automation.jobs.mistakes import mistakes_among_jobs
from stage5_ops.automation.jobs.references.checks import ANY_TIME, stored_jobs
from stage5_ops.automation.jobs.references.empty_values import why_newly_empty
from stage5_ops.automation.jobs.references.runs import resolve_workflow, scheduled_run, with_time
from stage5_ops.automation.jobs.runs import RunRequest, build_run, with_receivers
from stage5_ops.automation.jobs.starting import NO_FOLLOWERS
from stage5_ops.automation.jobs.store import JobStore
from stage5_ops.automation.open_work.rules.pieces import Moment
from stage5_ops.automation.open_work.starts import WorkStart, with_piece
from stage5_ops.automation.open_work.updates import Updates
from stage5_ops.base.store.runs import read_workflows

JOB_CHANGES = 10
"""How often to try again if a job is changed while a workflow that names it is submitted."""
SCHEDULED = re.compile(r"(.+)\.(\d{8}T\d{6}Z)(?:\.run)?(?:-\d{1,9})*")
"""The id of a scheduled run, or of a copy of one. Only the server chooses the ids of a job's runs."""


class ScheduledTime(NamedTuple):
    """The time for which a schedule has started a run. The time zone is '' if the schedule was removed."""

    schedule_id: str
    turn: PendingRun
    timezone: str


def scheduled_time(store: TaskStore, run_id: str) -> ScheduledTime | None:
    """Return the time of a scheduled run, or None for any other run of a job. Raises Unavailable."""
    if not (found := SCHEDULED.fullmatch(run_id)):
        return None
    (stored,) = store.schedules([found[1]])
    return ScheduledTime(found[1], PendingRun.parse(found[2]), stored.schedule.timezone if stored else "")


class Resolver(ScheduleJobs, WorkflowJobs):
    """Each call reads the jobs again."""

    def __init__(self, store: TaskStore) -> None:
        self._store = store

    def accept_schedule(self, schedule_id: str, schedule: Schedule) -> None:
        lookup = stored_jobs(self._store)
        scheduled_run(lookup, schedule, schedule_id, ANY_TIME)
        if why := why_newly_empty(self._store, lookup, lookup, schedule_id, schedule):
            raise InvalidSchedule(why)
        refuse_lost_work(Changes(self._store, {}, {schedule_id: schedule}), InvalidSchedule)

    def schedule_warnings(self, schedule_id: str, schedule: Schedule) -> list[str]:
        return [warning.message for warning in Changes(self._store, {}, {schedule_id: schedule}).warnings()]

    def schedule_mistakes(self, schedule: Schedule) -> list[Mistake]:
        return list(mistakes_among_jobs(schedule, JobStore(self._store).definition))

    def scheduled_run(
        self, schedule: Schedule, schedule_id: str, turn: PendingRun, trust: Trust
    ) -> Submission | Workflow:
        return scheduled_run(stored_jobs(self._store), schedule, schedule_id, turn, trust)

    def put_workflow(self, workflow_id: str, workflow: Workflow, by: str) -> Submitted:
        if digest := self._store.workflow_digest(workflow_id):
            # The answer to a repeated request must not depend on what has happened to the jobs since.
            self._store.await_replicas()
            same = digest == workflow.digest() and not self._was_removed(workflow_id, workflow.project)
            return Submitted(workflow_id, Answer.SAME if same else Answer.CONFLICT)

        def build(request: RunRequest) -> Workflow:
            resolved = self._resolved(workflow, request)
            # Only now is it known which of its jobs work on machines.
            refuse(unclear_rollbacks(("tasks",), resolved.tasks), InvalidWorkflow)
            return resolved

        return self._put(workflow_id, build, by)

    def put_copy(self, workflow_id: str, stored: StoredWorkflow, by: str, *, followers: bool = True) -> Submitted:
        return self._put(workflow_id, partial(self._copy, stored), by, followers=followers)

    def _was_removed(self, workflow_id: str, project: str) -> bool:
        """Return whether the workflow belongs to an earlier project with this id."""
        found = read_projects(self._store.redis, self._store.keys).get(project)
        (run,) = read_workflows(self._store, [workflow_id], StoredWorkflow.created_at)
        return found is not None and "" < run.created_at <= found.since

    def _put(
        self, workflow_id: str, build: Callable[[RunRequest], Workflow], by: str, *, followers: bool = True
    ) -> Submitted:
        for _ in range(JOB_CHANGES):
            request = RunRequest(workflow_id, by, self._store.now())
            resolved = build(request)
            if resolved.job_run and not followers:
                resolved = resolved.as_run(replace(resolved.job_run, cause=NO_FOLLOWERS))
            admitted = self._with_piece(admit_run(self._store, resolved, Way.RUN), request)
            submitted = self._store.put_workflow(workflow_id, admitted, by)
            if submitted.answer is not Answer.STALE_STATE:
                return submitted
        raise Unavailable("nothing was submitted, because a job of this workflow keeps changing; try again")

    def _with_piece(self, run: Workflow, request: RunRequest) -> Workflow:
        """Return the copy of a job's or schedule's run with its piece of work. Other workflows have none."""
        has_work = run.job_run or StoredWorkflow.tracked.name in run.start_fields
        scheduled = scheduled_time(self._store, request.run_id) if has_work else None
        owner = run.job_run.job_id if run.job_run else scheduled and scheduled.schedule_id
        if not owner:
            return run
        moment = Moment(request.time, run.start_fields.get(StoredWorkflow.timezone.name, ""))
        if scheduled:
            moment = Moment(scheduled.turn.time, scheduled.timezone, scheduled.turn.time, scheduled.schedule_id)
        return with_piece(self._store, Updates(self._store).rule(owner), run, WorkStart("person", moment))

    def _resolved(self, workflow: Workflow, request: RunRequest) -> Workflow:
        return resolve_workflow(stored_jobs(self._store), workflow, request)

    def _copy(self, stored: StoredWorkflow, request: RunRequest) -> Workflow:
        """Return a run of today's job with the same values, or else the workflow as it was written."""
        if stored.machine:
            english = "{} is the part of a rollout for {}, and a copy could run on any machine; retry the outer run"
            raise InvalidWorkflow(phrase("nested.copy", english, stored.workflow_id, stored.machine))
        run = stored.job
        request = replace(request, stored=run.params if run else ())
        revision = stored_jobs(self._store)(run.job_id) if run else None
        if stored.pinned and not stored.may_be_copied and not (revision and revision.job.approval):
            english = "{} is a part of an approved run, and a copy would run without that approval; retry the outer run"
            raise InvalidWorkflow(phrase("nested.copy-approved", english, stored.workflow_id))
        if run is None or revision is None:
            return self._copy_without_job(stored, request)
        try:
            new = build_run(revision, replace(request, params=run.params))
        except InvalidParams as error:
            raise InvalidWorkflow(f"the job has changed: {error}. Start it again: `dts run {run.job_id}`") from None
        if not isinstance(new, Workflow):
            raise InvalidWorkflow(f"the job is not a workflow any more. Start it again: `dts run {run.job_id}`")
        # Those who chose its values can't approve it either.
        new = new.with_trust(revision.trust.also_by(stored.trust.written_by)).in_project(stored.project)
        scheduled = scheduled_time(self._store, stored.workflow_id)
        if not scheduled:
            request = replace(request, timezone=Updates(self._store).rule(run.job_id).zone_for(run.params))
            return self._resolved(with_receivers(new, revision.job), request)
        # It is still the run for that time, and the present receivers of its schedule get its result. Neither is taken
        # from the old run, whose revision somebody else may have written.
        (found,) = self._store.schedules([scheduled.schedule_id])
        if found and not new.notify and found.schedule.job == run.job_id:
            new = new.model_copy(update={"notify": found.schedule.notify})
        return self._for_time(new, request, scheduled)

    def _copy_without_job(self, stored: StoredWorkflow, request: RunRequest) -> Workflow:
        """The copy of a schedule's run does the work of that time."""
        if stored.tracked and (scheduled := scheduled_time(self._store, stored.workflow_id)):
            copy = self._for_time(self._as_written(stored), request, scheduled)
            return copy.with_start_field(StoredWorkflow.tracked.name, "1")
        return self._resolved(self._as_written(stored), request)

    def _for_time(self, workflow: Workflow, request: RunRequest, scheduled: ScheduledTime) -> Workflow:
        """Resolve the copy of a scheduled run. Its steps count `today` from that time, as its child runs do."""
        request = replace(request, time=scheduled.turn.time, timezone=scheduled.timezone)
        return with_time(self._resolved(workflow, request), scheduled.schedule_id, scheduled.turn)

    def _as_written(self, stored: StoredWorkflow) -> Workflow:
        if (run := stored.job) and (
            JobStore(self._store).had_approval(run.job_id)
            or any(member.approval for member in self._store.members(stored))
        ):
            raise InvalidWorkflow(
                f"its job {run.job_id!r} was removed, and a copy would run without approval. "
                "An admin can store the job again"
            )
        return stored.workflow.with_trust(stored.trust)

"""Builds a waiting run again, with the newest revisions of the jobs that its steps name."""

import logging
from collections.abc import Mapping
from dataclasses import replace

from common.domain.errors import Rejected
from common.features.admission.work import Way
from common.features.stage5.flows.steps import StepPlan
from common.features.workflows.admission import admit_run
from common.features.workflows.store import StoredWorkflow
from common.features.workflows.workflow import Workflow
from common.store.tasks import TaskStore
from common.text.timestamps import to_seconds
from stage5_ops.automation.jobs.references.runs import Lookup, find, resolve_workflow, with_time, with_untrusted_params
from stage5_ops.automation.jobs.resolver import scheduled_time
from stage5_ops.automation.jobs.runs import RunRequest, build_run
from stage5_ops.automation.jobs.store import JobStore
from stage5_ops.base.store.tasks import StoredTask

log = logging.getLogger("dts.steps")


def changed_steps(lookup: Lookup, run: StoredWorkflow, steps: Mapping[str, StoredTask]) -> list[str]:
    """Return the steps whose jobs were changed or removed. `steps` has one task of each step. Raises Unavailable."""
    return sorted(name for name, task in steps.items() if _has_changed(lookup, run, task))


def with_newest_revisions(store: TaskStore, lookup: Lookup, run: StoredWorkflow) -> Workflow | None:
    """Return the resolved and admitted run, or None if it has to keep its revisions. Raises Unavailable.

    Its own revision stays, because its parameters were given for that. So the new ones may not fit its steps.
    """
    if run.is_rerun:
        # Its reused results were checked against the revisions that it has.
        return None
    try:
        return _build(store, lookup, run)
    except Rejected as error:
        log.warning("the run %s keeps the revisions with which it was created: %s", run.workflow_id, error)
        return None


def _has_changed(lookup: Lookup, run: StoredWorkflow, task: StoredTask) -> bool:
    try:
        if task.job_id != run.job_id:
            return find(lookup, task.job_id).number != task.job_revision
        revisions = StepPlan.parse(task.plan_json or "{}").revisions
        return any(find(lookup, job_id).number != kept["number"] for job_id, kept in revisions.items())
    except Rejected:
        return True


def _build(store: TaskStore, lookup: Lookup, run: StoredWorkflow) -> Workflow | None:
    """Return None if its own revision is no longer stored."""
    jobs, started = JobStore(store), run.job
    present = jobs.get(run.job_id)
    own = jobs.earlier(present, run.job_revision) if present else None
    if not (own and started):
        return None
    revision = replace(own.current, trusted=run.trusted)
    params = started.params
    request = RunRequest(run.workflow_id, started.started_by, to_seconds(run.created_at), params, stored=params)
    if scheduled := scheduled_time(store, run.workflow_id):
        request = replace(request, time=scheduled.turn.time, timezone=scheduled.timezone)
    new = build_run(revision, request).in_project(run.project)
    if not (isinstance(new, Workflow) and revision.job.workflow):
        return None
    new = resolve_workflow(lookup, new, request)
    if not revision.job.any_input:
        new = with_untrusted_params(new, revision.job.workflow, run.untrusted_params.split())
    if scheduled:
        new = with_time(new, scheduled.schedule_id, scheduled.turn)
    return admit_run(store, new, Way.RUN)

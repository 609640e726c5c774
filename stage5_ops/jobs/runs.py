"""Turns a job and the values of its parameters into the task or workflow of one run. Internal.

Values go into the environment and into keyword arguments, never into the text of a command or script.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Any

from common.domain.job_run import JobRun, with_job
from common.domain.lateness import shortest
from common.domain.parameter_values import as_text
from common.domain.schedules.schedule import load_zone
from common.domain.task import CALL, Submission, TaskSpec
from common.domain.workflows.workflow import Workflow, WorkflowTaskSpec
from stage5_ops.approvals.model import combined
from stage5_ops.jobs.model import Job, JobWorkflowTask
from stage5_ops.jobs.values import resolve_values, variable_of


@dataclass(frozen=True, slots=True)
class Revision:
    """One revision of a job."""

    job_id: str
    number: int
    job: Job


@dataclass(frozen=True, slots=True)
class RunRequest:
    """A request for one run."""

    run_id: str
    """The id of its task or workflow."""
    started_by: str
    time: float
    """The time for `today`, in seconds since 1970: now, or the nominal time of a scheduled run."""
    params: Mapping[str, Any] = field(default_factory=dict)
    timezone: str = ""
    """The time zone for `today`; by default that of the job."""
    digest: str = ""
    """Identifies the request, if it has a requestId."""


def build_run(revision: Revision, request: RunRequest) -> Submission | Workflow:
    """Return the task or workflow of a run, marked with its job (common.domain.job_run). Raises InvalidParams."""
    job = revision.job
    zone = load_zone(request.timezone or job.timezone).info
    values = resolve_values(job.params, request.params, datetime.fromtimestamp(request.time, zone).date())
    run = JobRun(revision.job_id, revision.number, values, request.started_by, request.digest)
    if job.workflow:
        tasks = {
            name: with_job(WorkflowTaskSpec.trusted(_fields(task, name, run)), _in_workflow(run, job, task))
            for name, task in job.workflow.tasks.items()
        }
        whole = Workflow.model_construct(
            workflow_id=request.run_id,
            tasks=tasks,
            notify=job.workflow.notify,
            late_after=shortest(job.workflow.late_after, job.late_after),
        )
        return with_job(whole, run)
    fields = _fields(job.tasks["task"], revision.job_id, run)
    if job.approval:
        run = replace(run, approval=job.approval.rule("task"))
    if job.late_after:
        fields["late_after"] = shortest(fields["late_after"], job.late_after)
    return with_job(Submission.trusted(fields | {"task_id": request.run_id, "request_id": None}), run)


def _in_workflow(run: JobRun, job: Job, task: JobWorkflowTask) -> JobRun:
    """Return the record of one task of a workflow, with the approval that it needs."""
    own = task.approval.rule("shards" if task.shards or task.on_each else "task") if task.approval else None
    rule = combined(own, job.approval.rule("workflow") if job.approval else None)
    return replace(run, approval=rule) if rule else run


def _fields(task: TaskSpec, default_name: str, run: JobRun) -> dict[str, Any]:
    """Return all fields of a task with the parameters. Both were validated before."""
    fields = dict(task.__dict__)
    fields.pop("approval", None)
    if task.name == TaskSpec.model_fields["name"].default:
        fields["name"] = default_name
    fields["env"] = task.env | {variable_of(name): as_text(value) for name, value in run.params.items()}
    if task.type == CALL:
        fields["kwargs"] = {**task.kwargs, **run.params}
    return fields

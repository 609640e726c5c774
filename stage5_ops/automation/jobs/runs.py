"""Turns a job and the values of its parameters into the task or workflow of one run.

Values go into the environment and into keyword arguments, never into the text of a command or script.
"""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Any

from pydantic_core import to_json

from common.domain.task import Submission, TaskSpec
from common.domain.task_limits import CALL, MAX_CONTENT
from common.features.schedules.timetable import load_zone
from common.features.stage5.fields import shortest
from common.features.stage5.files import nearest_files
from common.features.stage5.jobs.job_run import JobRun
from common.features.stage5.trust import ANY, FROM_TRUSTED, Trust
from common.features.workflows.step_spec import WorkflowTaskSpec
from common.features.workflows.workflow import Workflow
from common.text.phrases import phrase
from dts_client.param_texts import as_text
from stage5_ops.automation.jobs.approval import combined
from stage5_ops.automation.jobs.errors import InvalidParams
from stage5_ops.automation.jobs.model import Job, JobWorkflowTask
from stage5_ops.automation.jobs.parameter_uses import filled_fields, referred_by_functions
from stage5_ops.automation.jobs.values import agent_labels, resolve_values, variable_of, without_late

_NO_NAME = TaskSpec.model_fields["name"].default


@dataclass(frozen=True, slots=True)
class Revision:
    """One revision of a job."""

    job_id: str
    number: int
    job: Job
    trusted: bool = False
    written_by: str = ""
    day_zone: str = field(default="", compare=False)
    """The time zone of its separate schedules, if any."""

    @property
    def trust(self) -> Trust:
        """That of its runs, before their needs are considered (inputs.py)."""
        return Trust(self.trusted, ANY if self.job.any_input else FROM_TRUSTED).also_by([self.written_by])


Lookup = Callable[[str], Revision | None]
"""Returns the newest revision of a job, or None if there is no such job."""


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
    """The time zone for `today`, unless the job has a `timezone`; by default that of its schedule."""
    digest: str = ""
    """Identifies the request, if it has a requestId."""
    stored: Collection[str] | None = None
    """If a schedule, a job or an earlier run is the origin of the request: the names of the values that it stores."""
    late: Collection[str] = ()
    """The parameters whose values are not known yet. Such a run must be built again before it starts."""
    followers: bool = True
    """Whether its end starts the jobs that follow it."""


def build_run(revision: Revision, request: RunRequest) -> Submission | Workflow:
    """Return the task or workflow of a run, marked with its job in `job_run`. Raises InvalidParams."""
    job = revision.job
    default_zone = job.schedule.timezone if job.schedule else revision.day_zone
    zone = load_zone(job.timezone or request.timezone or default_zone or "UTC")
    time = datetime.fromtimestamp(request.time, zone.info)
    known = {name: parameter for name, parameter in job.params.items() if name not in request.late}
    values = resolve_values(known, without_late(job.params, request.params, request.late), time, request.stored or ())
    run = JobRun(
        revision.job_id,
        revision.number,
        values,
        request.started_by,
        request.digest,
        agent_labels=agent_labels(known),
    )
    variables = {variable_of(name): as_text(value) for name, value in values.items()}
    if job.workflow:
        referred = referred_by_functions(job.workflow.tasks.values())
        tasks = {
            name: WorkflowTaskSpec.trusted(_fields(task, name, run, variables, referred)).as_run(
                _in_workflow(run, job, task)
            )
            for name, task in job.workflow.tasks.items()
        }
        whole = Workflow.model_construct(
            workflow_id=request.run_id,
            tasks=tasks,
            notify=job.workflow.notify,
            late_after=shortest(job.workflow.late_after, job.late_after),
            files=job.workflow.files or job.files,
        )
        return whole.as_run(run).with_trust(revision.trust)
    fields = _fields(job.tasks["task"], revision.job_id, run, variables)
    fields["files"] = nearest_files(job.tasks["task"], job)
    if job.approval:
        run = replace(run, approval=job.approval.rule("task"))
    if job.late_after:
        fields["late_after"] = shortest(fields["late_after"], job.late_after)
    return (
        Submission.trusted(fields | {"task_id": request.run_id, "request_id": None, "project": ""})
        .as_run(run)
        .with_trust(revision.trust)
    )


def with_receivers[AnyRun: (Submission, Workflow, Submission | Workflow)](run: AnyRun, job: Job) -> AnyRun:
    """Return a run that no schedule has started. Without a `notify`, it gets that of its job's own schedule."""
    if run.notify or not (job.schedule and job.schedule.notify):
        return run
    return run.model_copy(update={"notify": job.schedule.notify})


def _in_workflow(run: JobRun, job: Job, task: JobWorkflowTask) -> JobRun:
    """Return the record of one task of a workflow, with the approval that it needs."""
    own = task.approval.rule("shards" if task.shards or task.on_each else "task") if task.approval else None
    rule = combined(own, job.approval.rule("workflow") if job.approval else None)
    return replace(run, approval=rule) if rule else run


def _fields(
    task: TaskSpec, default_name: str, run: JobRun, variables: dict[str, str], referred: Collection[str] = ()
) -> dict[str, Any]:
    """Return all fields of a task with the parameters. Both were validated before."""
    filled = filled_fields(task, run.params)
    fields = task.__dict__ | filled
    fields.pop("approval", None)
    if task.name == _NO_NAME:
        fields["name"] = default_name
    values = run.params
    if own := fields.get("params"):
        # A step's own parameter hides that of the job.
        hidden = set(map(variable_of, own))
        values = {name: value for name, value in values.items() if variable_of(name) not in hidden}
        variables = {name: text for name, text in variables.items() if name not in hidden}
    fields["env"] = fields["env"] | variables
    if task.type == CALL:
        fields["kwargs"] = task.kwargs | {name: value for name, value in values.items() if name not in referred}
        # By its empty variable, the agent knows a parameter that was left out, and uses the function's default.
        for path, reference in getattr(task, "references", {}).items():
            if path == ("params", path[-1]) and path[-1].isidentifier() and run.params.get(reference.param, "") is None:
                fields["env"].setdefault(variable_of(path[-1]), "")
    if task.http:
        fields["kwargs"] = task.kwargs | dict(values)
    if filled or own:
        _check_size(fields)
    return fields


def _check_size(fields: Mapping[str, Any]) -> None:
    """A task can use a value many times, so the room that its job leaves for parameters may not be enough."""
    if len(to_json([fields.get(name) for name in ("content", "args", "kwargs", "env", "params")])) > MAX_CONTENT:
        english = "with these parameters, the task {} has more than {} bytes; give shorter values"
        raise InvalidParams(phrase("reference.large", english, repr(fields["name"]), MAX_CONTENT), {})

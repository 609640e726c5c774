"""Turns the name of a job into a run, for schedules and for tasks of workflows. It reads no store."""

from collections.abc import Collection, Mapping
from dataclasses import replace
from typing import Any

from common.domain.errors import InvalidSchedule, InvalidWorkflow, Rejected
from common.domain.task import Submission, TaskSpec
from common.features.schedules import runs as schedules
from common.features.schedules.runs import PendingRun
from common.features.schedules.schedule import Schedule
from common.features.stage5.fields import shortest
from common.features.stage5.flows.steps import JobOnEach, KeptRevision
from common.features.stage5.jobs.job_run import JobRun
from common.features.stage5.trust import UNTRUSTED, Trust, callers_trust
from common.features.workflows.step_spec import BESIDE_JOB, WorkflowTaskSpec
from common.features.workflows.store import StoredWorkflow
from common.features.workflows.workflow import Workflow
from common.text.formatting import compact_json
from common.text.phrases import phrase
from common.text.timestamps import from_seconds
from stage5_ops.automation.jobs.approval import combined
from stage5_ops.automation.jobs.errors import InvalidParams
from stage5_ops.automation.jobs.graph import paths_from
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.parameter_uses import placeholders_of
from stage5_ops.automation.jobs.references.step_types import why_values_misfit
from stage5_ops.automation.jobs.runs import Lookup as Lookup  # noqa: PLC0414
from stage5_ops.automation.jobs.runs import Revision, RunRequest, build_run
from stage5_ops.automation.jobs.values import check_values, without_late

CHILD_STEP = "# job "
"""How the content of a step begins that starts a child run."""


class ResolvedWorkflow(Workflow):
    """A workflow with runs in place of the names of jobs.

    Its document and digest are those of the `written` one. So a repeated request is the same even if a job has changed
    meanwhile, and submitting it again runs the newest revisions.
    """

    written: Workflow

    def document(self) -> dict[str, Any]:
        return self.written.in_project(self.project).document()


def find(lookup: Lookup, job_id: str) -> Revision:
    """Return the newest revision of a job. Raises InvalidWorkflow."""
    if revision := lookup(job_id):
        return revision
    raise InvalidWorkflow(
        phrase("trouble.no-job", "there is no job {}; create it first. `dts job list` shows the jobs", repr(job_id))
    )


def passed_on(value: object) -> str | None:
    """Return NAME if the value is {from: NAME}, which stands for a parameter of the workflow's own job."""
    return str(value["from"]) if isinstance(value, dict) and list(value) == ["from"] else None


def resolve_workflow(lookup: Lookup, workflow: Workflow, request: RunRequest) -> Workflow:
    """Put a run in place of each task that names a job. `request` says who starts them, and when.

    Raises InvalidWorkflow, which names the task.
    """
    if not workflow.jobs:
        return workflow
    outer = workflow.job_run
    written, tasks = dict(workflow.tasks), workflow.tasks_with_files()
    for name, task in workflow.tasks.items():
        if task.job:
            params = filled_in(task.params, outer.params) if outer else task.params
            written[name] = WorkflowTaskSpec.model_validate(
                {field: getattr(task, field) for field in BESIDE_JOB} | {"params": params, "needs": task.written_needs}
            )
            stored = params if request.stored is not None else _stored_in_job(lookup, outer, task)
            try:
                revision, own = find(lookup, task.job), replace(request, params=params, digest="", stored=stored)
                if revision.job.workflow:
                    tasks[name] = _child_step(revision, task, own).with_trust(_child_trust(lookup, task, workflow))
                    tasks[name] = tasks[name].with_kept_revisions(_kept_revisions(lookup, revision))
                    tasks[name] = tasks[name].starting_rollout() if _has_rollout(lookup, revision) else tasks[name]
                else:
                    tasks[name] = _task_of(revision, task, own)
                tasks[name] = _on_each(lookup, revision, task, tasks[name])
            except InvalidParams as error:
                raise InvalidWorkflow(
                    phrase("trouble.task-job", "tasks.{}: job {}: {}", name, repr(task.job), str(error))
                ) from None
            except InvalidWorkflow as error:
                raise InvalidWorkflow(phrase("trouble.task", "tasks.{}: {}", name, str(error))) from None
    if why := why_values_misfit(lookup, workflow, {}):
        raise InvalidWorkflow(why)
    # Without `files`: its own tasks have them by now, and the runs of jobs must not inherit them.
    resolved = ResolvedWorkflow.model_construct(
        workflow_id=workflow.workflow_id,
        tasks=tasks,
        notify=workflow.notify,
        late_after=workflow.late_after,
        project=workflow.project,
        written=workflow.model_copy(update={"tasks": written}),
    )
    marked = resolved.as_run(outer).with_trust(workflow.trust)
    return marked.with_start_field(StoredWorkflow.timezone.name, request.timezone)


def scheduled_run(
    lookup: Lookup, schedule: Schedule, schedule_id: str, turn: PendingRun, trust: Trust = UNTRUSTED
) -> Submission | Workflow:
    """Return the task or workflow for one time of a schedule with this trust. Raises InvalidSchedule."""
    run_id, started_by = turn.run_of(schedule_id), f"schedule:{schedule_id}"
    request = RunRequest(run_id, started_by, turn.time, schedule.params, schedule.timezone, stored=schedule.params)
    try:
        if schedule.job:
            revision = find(lookup, schedule.job)
            run = build_run(revision, request).with_trust(revision.trust.also_by(trust.written_by))
        else:
            run = schedules.build_run(schedule, schedule_id, turn).with_trust(trust)
        # Before the names of jobs are resolved, because the workflow is stored as it is written here.
        run = run.model_copy(
            update={
                "notify": run.notify or schedule.notify,
                "late_after": shortest(run.late_after, schedule.late_after),
            }
        )
        if isinstance(run, Submission):
            return _scheduled_task(run, schedule, schedule_id, turn)
        run = resolve_workflow(lookup, run, request)
    except Rejected as error:
        why = str(error)
        if schedule.job and lookup(schedule.job):
            why = phrase("trouble.job", "job {}: {}", repr(schedule.job), why)
        raise InvalidSchedule(why) from None
    return with_time(run, schedule_id, turn)


def with_time(run: Workflow, schedule_id: str, turn: PendingRun) -> Workflow:
    """Return a resolved workflow whose tasks have the nominal time and the tag of a scheduled run."""
    tasks = {name: _with_time(task, schedule_id, turn) for name, task in run.tasks.items()}
    return run.model_copy(update={"tasks": tasks})


def marked_like_a_run(lookup: Lookup, workflow: Workflow, trust: Trust, job_id: str = "") -> Workflow:
    """Return the workflow of a job or schedule with the marks that its runs have. A real run needs parameters."""
    own = JobRun(job_id, 0, {}, "") if job_id else None
    tasks = {
        name: task.as_run(JobRun(task.job, 0, {}, "")).with_trust(find(lookup, task.job).trust)
        if task.job
        else task.as_run(own)
        for name, task in workflow.tasks.items()
    }
    return workflow.model_copy(update={"tasks": tasks}).as_run(own).with_trust(trust)


def with_untrusted_params(run: Workflow, written: Workflow, names: Collection[str]) -> Workflow:
    """Return a resolved workflow whose steps are untrusted if they get these parameters, except with `anyInput`."""
    tasks = dict(run.tasks)
    for name, step in written.tasks.items():
        gets_one = any(to.param in names for path, to in step.references.items() if path[0] != "onlyIf")
        if gets_one and (trust := tasks[name].trust) and trust.input:
            tasks[name] = tasks[name].with_trust(replace(trust, trusted=False))
    return run.model_copy(update={"tasks": tasks})


def _stored_in_job(lookup: Lookup, outer: JobRun | None, task: WorkflowTaskSpec) -> list[str]:
    """Return the names of a step's values that its workflow's job stores: in the step, or as a default."""
    revision = lookup(outer.job_id) if outer else None
    if not (outer and revision):
        return []
    chosen = {name for name, parameter in revision.job.params.items() if outer.params.get(name) != parameter.default}
    return [name for name, value in task.params.items() if passed_on(value) not in chosen]


def filled_in(params: Mapping[str, Any], outer: Mapping[str, Any]) -> dict[str, Any]:
    """Return a step's values, with that of the workflow's job in place of each {from: NAME}."""
    filled = {name: outer.get(passed_on(value) or "", value) for name, value in params.items()}
    # Where an optional parameter was left out, the default of the step's job applies.
    return {name: value for name, value in filled.items() if value is not None or params[name] is None}


def _task_of(revision: Revision, named: WorkflowTaskSpec, request: RunRequest) -> WorkflowTaskSpec:
    task = build_run(revision, replace(request, late=named.late_names))
    run, outer = task.job_run, named.job_run
    if run and outer and outer.approval:
        run = replace(run, approval=combined(run.approval, outer.approval))
    fields = {name: value for name, value in task if name not in ("task_id", "request_id", "project")}
    fields |= {name: getattr(named, name) for name in BESIDE_JOB - {"job", "params", "labels"}}
    if run and named.late_names:
        # The server builds the run again from these.
        fields["params"] = dict(request.params)
    if run and (named.late_names or (may_have_gate(revision.job) and not (named.on_each or named.shards))):
        # A task-manager resolves such a step. So it does not hold its work while it waits for its needs.
        run = replace(run, definition=compact_json(revision.job.document()))
    step = WorkflowTaskSpec.model_construct(**fields).with_written_needs(named.written_needs)
    return step.as_run(run).with_trust(task.trust)


def may_have_gate(job: Job) -> bool:
    """Return whether a step that runs this job may do work that must not be done twice."""
    has_period = any(parameter.period_type for parameter in job.params.values())
    return bool(job.once) or (has_period and job.repair != "last")


def _child_step(revision: Revision, named: WorkflowTaskSpec, request: RunRequest) -> WorkflowTaskSpec:
    """Return the step that starts a child run (flows/children.py). It keeps `job`, and its content is only shown."""
    declared, late = revision.job.params, named.late_names
    known = {name: parameter for name, parameter in declared.items() if name not in late}
    check_values(known, without_late(declared, request.params, late))
    return named.model_copy(update={"content": f"{CHILD_STEP}{named.job}", "params": dict(request.params), "env": {}})


def _on_each(lookup: Lookup, revision: Revision, named: WorkflowTaskSpec, step: WorkflowTaskSpec) -> WorkflowTaskSpec:
    """Return the resolved `step` with what is needed to choose its machines, if it has `onEach`."""
    if not named.on_each:
        return step
    if why := why_not_on_each(revision.job, named):
        raise InvalidWorkflow(why)
    if revision.job.task:
        check_labels_known(revision, named)
        for label, value in named.labels.items():
            if step.labels.get(label, value) != value:
                english = "labels: the job {0} runs only on machines with {1}={2}, not {1}={3}; change one of the two"
                raise InvalidWorkflow(
                    phrase("nested.other-label", english, repr(named.job), label, step.labels[label], value)
                )
        step = step.model_copy(update={"labels": named.labels | step.labels})
        return step.with_job_on_each(JobOnEach(revision.job_id, [step.type]))
    return step.with_job_on_each(JobOnEach(revision.job_id, types_on_machine(lookup, revision.job_id, named)))


def why_not_on_each(job: Job, named: WorkflowTaskSpec) -> str:
    """Return why a step can't run this job on each machine; '' if it can, or has no `onEach`."""
    if not (named.on_each and job.once):
        return ""
    english = (
        "onEach: the job {} has `once`, so only one machine could run it. "
        "Use `forEach` with a parameter for the machine, and add that parameter to `once`"
    )
    return phrase("once.on-each", english, repr(named.job))


def types_on_machine(lookup: Lookup, job_id: str, named: WorkflowTaskSpec) -> list[str]:
    """Return the types of those tasks in the child runs of a step with `onEach` that stay on their machine."""

    def staying(inner: str) -> list[TaskSpec]:
        tasks = find(lookup, inner).job.tasks.values()
        return [task for task in tasks if task.labels.items() <= named.labels.items() and not vars(task).get("on_each")]

    deeper = paths_from(job_id, lambda at: [job for task in staying(at) if (job := vars(task).get("job"))])
    return sorted({task.type for inner in (job_id, *deeper) for task in staying(inner) if task.content or task.http})


def check_labels_known(revision: Revision, named: WorkflowTaskSpec) -> None:
    """Raise InvalidWorkflow if the task of a named job gets a label only after its machine must be chosen."""
    for (field, label), placeholder in placeholders_of(revision.job.task).items() if revision.job.task else ():
        if field == "labels" and placeholder.name in named.late_names:
            english = "with onEach, the label {} of the job {} can't come from a step or an item; pass a constant"
            raise InvalidWorkflow(phrase("nested.late-label", english, label, repr(named.job)))


def _kept_revisions(lookup: Lookup, revision: Revision) -> dict[str, KeptRevision]:
    return {
        part.job_id: KeptRevision(number=part.number, digest=part.job.digest(), trusted=part.trusted)
        for part in (revision, *_inner_jobs(lookup, revision))
    }


def _has_rollout(lookup: Lookup, revision: Revision) -> bool:
    workflows = (part.job.workflow for part in (revision, *_inner_jobs(lookup, revision)))
    return any(step.on_each for workflow in workflows if workflow for step in workflow.tasks.values())


def _inner_jobs(lookup: Lookup, revision: Revision) -> list[Revision]:
    return [find(lookup, job_id) for job_id in paths_from(revision.job_id, lambda at: find(lookup, at).job.step_jobs)]


def _child_trust(lookup: Lookup, named: WorkflowTaskSpec, workflow: Workflow) -> Trust:
    """Return the trust that a child run would have now. Its start and its end check that again."""
    revision = find(lookup, named.job or "")
    inner = _inner_jobs(lookup, revision)
    takes_results = any(reference.task for path, reference in named.references.items() if path[0] != "onlyIf")
    tainted = takes_results and not (revision.job.any_input or (workflow.trust or callers_trust()).trusted)
    trust = replace(revision.trust, trusted=not tainted and all(part.trusted for part in (revision, *inner)))
    return trust.also_by(part.written_by for part in inner)


def _with_time[Spec: TaskSpec](task: Spec, schedule_id: str, turn: PendingRun) -> Spec:
    return task.model_copy(update=schedules.run_fields(task, schedule_id, turn))


def _scheduled_task(task: Submission, schedule: Schedule, schedule_id: str, turn: PendingRun) -> Submission:
    """As for the schedule's own task, startWithin counts from the nominal time."""
    changes: dict[str, Any] = {}
    if task.start_within is not None and not turn.how:
        if schedule.jitter >= task.start_within:
            raise InvalidSchedule(
                phrase(
                    "trouble.jitter", "its startWithin must be more than jitter, because both count from the same time"
                )
            )
        # model_copy converts nothing, and the store's scripts read only timestamps with milliseconds.
        changes |= {"start_within": None, "start_by": from_seconds(turn.time + int(task.delay + task.start_within))}
    return _with_time(task, schedule_id, turn).model_copy(update=changes)

"""For `dts doctor`: the references that are treated differently since 0.10.0."""

from collections.abc import Iterator

from common.features.schedules.schedule import Schedule
from common.features.stage5.flows.references import Reference
from common.features.workflows.workflow import Workflow
from common.store.tasks import TaskStore
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.references.checks import stored_jobs
from stage5_ops.automation.jobs.references.runs import Lookup
from stage5_ops.automation.jobs.references.step_types import inner_steps


def changed_references(store: TaskStore, definition: Job | Schedule) -> Iterator[str]:
    """Yield the mistakes that the definitions alone reveal. Masked values and wrong types show only in a run."""
    if definition.workflow:
        yield from _of_workflow(stored_jobs(store), definition.workflow)
    if isinstance(definition, Job):
        yield from _of_follower(stored_jobs(store), definition)


def _of_workflow(lookup: Lookup, workflow: Workflow) -> Iterator[str]:
    for name, step in workflow.tasks.items():
        for path, reference in step.references.items():
            if reference.has_default or path[-1] == "default":
                continue
            where = ".".join(("workflow", "tasks", name, *path))
            if inner := _skippable_inside(lookup, workflow, reference):
                yield f"{where}: if {inner} is skipped, this step is skipped instead of failing; add a `default`"


def _of_follower(lookup: Lookup, job: Job) -> Iterator[str]:
    if not (job.after and (first := lookup(job.after.job))):
        return
    skippable = _skippable(first.job.workflow) if first.job.workflow else ()
    for name, reference in job.after.references.items():
        inner = first.job.workflow and _skippable_inside(lookup, first.job.workflow, reference)
        source = repr(reference.task) if reference.task in skippable else inner
        if source and not reference.has_default:
            yield f"after.params.{name}: if {source} is skipped, this job does not start; add a `default`"
        elif reference.param and not job.any_input and (origin := _untrusted_origin(lookup, job, name)):
            yield (
                f"after.params.{name}: the value comes from the untrusted job {origin!r}, so this job runs untrusted, "
                f"or does not start if it is protected; an admin can store {origin!r}"
            )


def _skippable_inside(lookup: Lookup, workflow: Workflow, reference: Reference) -> str:
    """Name the step of a child job that a reference points at, if it can be skipped; or return ''."""
    source = workflow.tasks.get(reference.task)
    path = inner_steps(lookup, source, reference.at) if source else ()
    return next((f"{name!r} of the job {job_id!r}" for job_id, inner, name in path if name in _skippable(inner)), "")


def _skippable(workflow: Workflow) -> set[str]:
    """Return the steps that can be skipped in a run that succeeds."""
    found = set[str]()
    for name in workflow.in_order():
        step = workflow.tasks[name]
        follows = any(to.task in found and not to.has_default for to in step.references.values())
        if follows or step.when == "failure" or step.only_if not in (None, True):
            found.add(name)
    return found


def _untrusted_origin(lookup: Lookup, job: Job, name: str) -> str:
    """Return the untrusted job that returns the value of this parameter, through any number of followers; or ''."""
    seen = set[str]()
    while job.after and job.after.job not in seen:
        seen.add(job.after.job)
        reference, first = job.after.references.get(name), lookup(job.after.job)
        if not (reference and first):
            break
        if reference.task:
            return "" if first.trusted else first.job_id
        job, name = first.job, reference.param
    return ""

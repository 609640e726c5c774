"""Checks the values and items that steps pass to named jobs, and take from them, before a run."""

from collections.abc import Callable, Collection, Iterator, Mapping

from common.domain.parsing.validation import BadField, checking
from common.features.stage5.flows.references import ITEM, BadValue, Reference
from common.features.workflows.step_spec import WorkflowTaskSpec
from common.features.workflows.value_types import ValueType, check_use, returned_type
from common.features.workflows.workflow import Workflow
from common.text.phrases import phrase
from stage5_ops.automation.jobs.inputs import listed
from stage5_ops.automation.jobs.parameter_uses import type_of
from stage5_ops.automation.jobs.parameters import Parameter
from stage5_ops.automation.jobs.runs import Revision
from stage5_ops.automation.jobs.values import Parameters, message_of

SourceType = Callable[[Reference], ValueType]


def why_values_misfit(
    lookup: Callable[[str], Revision | None], workflow: Workflow, outer: Parameters, *, storing: bool = False
) -> str:
    """Return the first value that can never fit, after its path; or ''. `outer` are those of the workflow's job."""
    jobs = {name: found.job for name, step in workflow.tasks.items() if step.job and (found := lookup(step.job))}

    def source_type(reference: Reference) -> ValueType:
        if name := reference.task:
            # A stored job still starts: without a default, only the step fails.
            if storing or reference.has_default:
                check_inner_steps(lookup, workflow.tasks[name], reference.at)
            return returned_type(name, workflow.tasks[name], jobs[name].task if name in jobs else None)
        return type_of(outer[reference.param]) if reference.param in outer else ()

    try:
        for name, step in workflow.tasks.items():
            with checking("tasks", name):
                _check_step(step, jobs[name].params if name in jobs else {}, source_type)
    except BadField as error:
        return phrase("in-field", "{}: {}", ".".join(error.path), str(error))
    return ""


def inner_steps(
    lookup: Callable[[str], Revision | None], step: WorkflowTaskSpec, pointer: str
) -> Iterator[tuple[str, Workflow, str]]:
    """Yield each child job that a pointer into a step's value enters: its id, its workflow, and the step named."""
    parts = pointer.split("/")[2 if step.is_group else 1 :]
    if parts and step.job and (found := lookup(step.job)) and (workflow := found.job.workflow):
        yield step.job, workflow, parts[0]
        if parts[0] in workflow.tasks:
            yield from inner_steps(lookup, workflow.tasks[parts[0]], "/".join(["", *parts[1:]]))


def check_inner_steps(lookup: Callable[[str], Revision | None], step: WorkflowTaskSpec, pointer: str) -> None:
    """Raise ValueError if a pointer names a step that a child job lacks, or that returns nothing."""
    for job_id, workflow, name in inner_steps(lookup, step, pointer):
        check_has_step(job_id, workflow.tasks, name)
        returned_type(name, workflow.tasks[name])


def check_has_step(job_id: str, steps: Collection[str], name: str) -> None:
    """Raise BadValue unless the name is among the steps of this job."""
    if name not in steps:
        english = "the job {} has no task {}; it has {}"
        raise BadValue(phrase("reference.inner-step", english, repr(job_id), repr(name), listed(sorted(steps))))


def _check_step(step: WorkflowTaskSpec, taken: Parameters, source_type: SourceType) -> None:
    wanted: Mapping[tuple[str, ...], ValueType] = {("params", name): type_of(taken[name]) for name in taken}
    for path, reference in step.references.items():
        with checking(*path):
            if reference.task:
                check_use(path[0], reference, source_type(reference), wanted.get(path[:2], ()))
            if path[:2] in wanted:
                check_default(reference, taken[path[1]])
    _check_items(step, taken, source_type)


def check_default(reference: Reference, parameter: Parameter) -> None:
    """Raise ValueError unless a parameter takes the default of a reference. For a list, it may stand for one item."""
    if not reference.has_default or reference.fallback:
        return
    is_item = parameter.type == "list" and not isinstance(reference.default, list | None)
    if why := parameter.problem([reference.default] if is_item else reference.default):
        raise ValueError(phrase("in-field", "{}: {}", "default", why))


def _check_items(step: WorkflowTaskSpec, taken: Parameters, source_type: SourceType) -> None:
    for name in step.late_names:
        reference = step.param_references.get(name, Reference(param=ITEM))
        if reference.task or name not in taken:
            continue
        with checking("forEach"):
            if isinstance(step.for_each, Reference):
                item_type = source_type(step.for_each)[step.for_each.at.count("/") + 1 :]
                check_use("params", reference, item_type, type_of(taken[name]))
                continue
            for item in step.for_each or ():
                if why := taken[name].problem(reference.select(item)):
                    raise ValueError(message_of({name: why}))

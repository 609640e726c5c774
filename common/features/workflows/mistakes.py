"""Finds the mistakes of workflows, like steps that would not run when their author expects it."""

from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Any

from common.domain.task import TaskSpec
from common.domain.task_limits import CALL
from common.features.admission.checks import mistakes_of_task
from common.features.admission.field_mistakes import fastest_rates, label_mistakes, notify_mistakes, slower_rates
from common.features.admission.mistake import Mistake, Path, unless_ignored
from common.features.admission.variables import When
from common.features.stage5.files import bundles_of, nearest_files
from common.features.stage5.flows.references import ITEM, Condition
from common.features.stage5.http_call import HttpCall, values_in
from common.features.workflows.defaults import unused_defaults
from common.features.workflows.hidden_failures import hidden_failures
from common.features.workflows.plain_references import Sources, plain_references
from common.features.workflows.rollbacks import unclear_rollbacks
from common.features.workflows.step_spec import WorkflowTaskSpec
from common.features.workflows.workflow import Workflow
from common.text.phrases import phrase
from common.text.syntax.call_variables import parameter_in
from common.text.syntax.ignores import Kind


def mistakes_of_workflow(workflow: Workflow, around: Collection[When] = ()) -> Iterator[Mistake]:
    """Yield all mistakes of a workflow that is not part of a job or schedule."""
    tasks: dict[Path, TaskSpec] = {("tasks", name): task for name, task in workflow.tasks.items()}
    yield from task_mistakes(tasks, around={*around, *files_of(workflow)})
    yield from unused_files(workflow.tasks.values(), {(): workflow})
    yield from defaults_mistakes((), workflow)
    yield from notify_mistakes(("notify",), workflow.notify, unscheduled=not workflow.is_by_task)


def files_of(*parts: object) -> set[When]:
    """Return the condition FILES if one of these workflows, schedules or jobs gives its tasks files."""
    return {When.FILES} if bundles_of(*parts) else set()


def unused_files(tasks: Iterable[TaskSpec], around: Mapping[Path, Any]) -> Iterator[Mistake]:
    """Yield the `files` that no task gets. `around` has the tasks' job or schedule, and then their workflow."""
    used = {nearest_files(task, *reversed(list(around.values()))) for task in tasks}
    english = "no task gets them: a task gets only the nearest `files`, and a step that names a job only that job's"
    for path, part in around.items():
        if part and part.files and part.files not in used:
            yield Mistake((*path, "files"), "files", phrase("field.files-unused", english))


def defaults_mistakes(path: Path, workflow: Workflow | None) -> Iterator[Mistake]:
    """Yield the `defaults` that no task of the workflow at `path` gets."""
    if not (workflow and workflow.defaults):
        return
    english = "no task gets it: a task's own value wins, and a step that names a job runs with that job's values"
    for subpath in unused_defaults(workflow.document()):
        yield Mistake((*path, "defaults", *subpath), subpath[-1], phrase("field.default-unused", english))


def task_mistakes(
    tasks: Mapping[Path, TaskSpec], parameters: Collection[str] = (), around: Collection[When] = ()
) -> Iterator[Mistake]:
    """Yield the mistakes in the tasks of one document. `parameters` are those of its job."""
    steps = {path[-1]: task for path, task in tasks.items() if isinstance(task, WorkflowTaskSpec)}
    for path, task in tasks.items():
        yield from mistakes_of_task(task, path, around, parameters)
        data: dict[str, object] = {"content": task.content, "args": task.args, "kwargs": task.kwargs, "env": task.env}
        sources = {"task": steps.keys() - path[-1:], "from": parameters}
        if isinstance(task, WorkflowTaskSpec):
            yield from step_mistakes(path, task, tasks)
            data |= {"params": task.constants, "forEach": task.for_each}
            data |= {
                ".".join((*subpath, "default")): to.default
                for subpath, to in task.references.items()
                if not to.fallback
            }
            if isinstance(task.only_if, Condition):
                data[f"onlyIf.{task.only_if.comparison}"] = task.only_if.operand
            sources["from"] = parameters if task.for_each is None else [*parameters, ITEM]
            if isinstance(task.on_each, list):
                yield from label_mistakes((*path, "onEach"), dict.fromkeys(task.on_each, ""))
        if task.http:
            yield from _steps_in_call((*path, "http"), task.http, sources["task"])
        yield from _references_in_data(path, task, data, sources)
    path_of_steps = next(iter(tasks), ())[:-1]
    yield from hidden_failures(path_of_steps, steps)
    yield from unclear_rollbacks(path_of_steps, steps)
    yield from slower_rates(tasks, fastest_rates(tasks.values()))


def _references_in_data(path: Path, task: TaskSpec, data: Mapping[str, object], sources: Sources) -> Iterator[Mistake]:
    """Yield the constants that look like references, except the arguments that Python has declared as encoded data."""
    encoded = {(field, str(key)) for field in ("args", "kwargs") for key in task.encoded}
    for field, values in data.items():
        for mistake in plain_references((*path, *field.split(".")), values, sources):
            if mistake.path[len(path) :][:2] not in encoded:
                yield from unless_ignored(task, Kind.PLAIN_TEXT, mistake)


def _steps_in_call(path: Path, call: HttpCall, steps: Collection[str]) -> Iterator[Mistake]:
    """Yield the references to steps, which a call can't have. A parameter may have the name of a step."""
    filled = {place for place, value in values_in(call, path) if parameter_in(value)}
    return (mistake for mistake in plain_references(path, call, {"task": steps}) if mistake.path not in filled)


def step_mistakes(path: Path, step: WorkflowTaskSpec, tasks: Mapping[Path, TaskSpec]) -> Iterator[Mistake]:
    """Yield the mistakes of the step at `path`. `tasks` are all steps of its workflow, by their paths."""
    if step.stop_after and step.on_each and not (step.at_once or step.limits):
        english = "stops nothing if all machines start together; add `atOnce`, like `atOnce: 1`"
        yield Mistake((*path, "stopAfter"), "stopAfter", phrase("effect.stop-after", english))
    if step.needs and step.when != "success":
        yield from _handler_mistakes(path, step, tasks)


def _handler_mistakes(path: Path, step: WorkflowTaskSpec, tasks: Mapping[Path, TaskSpec]) -> Iterator[Mistake]:
    needed = [tasks[*path[:-1], name] for name in step.needs]
    if step.when == "failure" and not any(map(_can_fail_run, _steps_that_start(step, needed, tasks))):
        english = "a failure of {} does not start this step; remove `allowFailure` there, or need another step"
        yield Mistake((*path, "when"), "when", phrase("effect.allowed-failure", english, step.needs[0]))
    # If the work has the same condition and lacks its value, there is nothing to clean up.
    shares_condition = any(getattr(need, "only_if", None) == step.only_if for need in needed)
    for subpath, reference in step.references.items():
        if subpath[0] == "onlyIf" and shares_condition:
            continue
        if not reference.task or reference.has_default:
            continue
        source = tasks[*path[:-1], reference.task]
        is_fallback = subpath[-1] == "default" and source.when == "failure"
        if not (is_fallback or _continues(step, source)):
            english = "if {} fails or is skipped, this step does not run, despite `when: {}`; add a {}"
            mend = "`default` (Python: `value_or`)" if step.type == CALL else "`default`"
            why = phrase("effect.no-default", english, repr(reference.task), step.when, mend)
            yield Mistake((*path, *subpath), reference.task, why)


def _steps_that_start(
    step: WorkflowTaskSpec, needed: list[TaskSpec], tasks: Mapping[Path, TaskSpec]
) -> Iterator[TaskSpec]:
    """Yield the steps whose failure starts a step with `when: failure`."""
    yield from needed
    if step.undoes and set(step.undoes).isdisjoint(step.written_needs):
        yield from (task for task in tasks.values() if task.when != "failure")


def _can_fail_run(step: TaskSpec) -> bool:
    return not getattr(step, "allow_failure", False)


def _continues(step: WorkflowTaskSpec, source: TaskSpec) -> bool:
    """Return whether both are parts of one clean-up or rollback, which can't go on if its first part fails."""
    return source.when == step.when and getattr(source, "only_if", None) in (None, True, step.only_if)

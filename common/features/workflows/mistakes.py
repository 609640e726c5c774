"""Finds steps that would not run when their author expects it. Internal."""

from collections.abc import Iterator, Mapping

from common.domain.task import CALL, TaskSpec
from common.features.admission.mistake import Mistake, Path
from common.features.workflows.workflow import WorkflowTaskSpec
from common.text.phrases import phrase


def step_mistakes(path: Path, step: WorkflowTaskSpec, tasks: Mapping[Path, TaskSpec]) -> Iterator[Mistake]:
    """Yield the mistakes of the step at `path`. `tasks` are all steps of its workflow, by their paths."""
    if step.stop_after and step.on_each and not (step.at_once or step.limits):
        english = "stops nothing if all machines start together; add `atOnce`, like `atOnce: 1`"
        yield Mistake((*path, "stopAfter"), "stopAfter", phrase("effect.stop-after", english))
    if step.needs:
        yield from _needs_mistakes(path, step, tasks)


def _needs_mistakes(path: Path, step: WorkflowTaskSpec, tasks: Mapping[Path, TaskSpec]) -> Iterator[Mistake]:
    needed = [tasks[*path[:-1], name] for name in step.needs]
    if step.when == "success":
        if all(need.when != "success" and need.needs for need in needed) and not _uses_results(step):
            english = (
                "this step runs whether or not the work before {} has failed. "
                "Add that work to `needs`, or write `when: always`"
            )
            yield Mistake((*path, "needs"), "needs", phrase("effect.needs-clean-up", english, step.needs[0]))
        return
    if step.when == "failure" and all(getattr(need, "allow_failure", False) for need in needed):
        english = "a failure of {} does not start this step; remove `allowFailure` there, or need another step"
        yield Mistake((*path, "when"), "when", phrase("effect.allowed-failure", english, step.needs[0]))
    # If the work has the same condition and lacks its value, there is nothing to clean up.
    shares_condition = any(getattr(need, "only_if", None) == step.only_if for need in needed)
    for place, reference in step.references.items():
        if place[0] == "onlyIf" and shares_condition:
            continue
        if reference.task and not (reference.has_default or _continues(step, tasks[*path[:-1], reference.task])):
            english = "if {} fails or is skipped, this step does not run, despite `when: {}`; add a {}"
            mend = "`default` (Python: `value_or`)" if step.type == CALL else "`default`"
            why = phrase("effect.no-default", english, repr(reference.task), step.when, mend)
            yield Mistake((*path, *place), reference.task, why)


def _continues(step: WorkflowTaskSpec, source: TaskSpec) -> bool:
    """Return whether both are parts of one clean-up or rollback, which can't go on if its first part fails."""
    return source.when == step.when and getattr(source, "only_if", None) in (None, True, step.only_if)


def _uses_results(step: WorkflowTaskSpec) -> bool:
    return "TASK_NEEDS" in str(step.content) or any(reference.task for reference in step.references.values())

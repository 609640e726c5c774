"""What an approver sees of a step beside its command: its values, its condition and its items. Internal."""

from contextlib import suppress

from common.domain.errors import InvalidWorkflow
from common.domain.formatting import compact_json
from common.domain.stage5.references import Reference, reference_in
from common.domain.stage5.steps import VALUES
from common.store.tasks import TaskStore
from stage5_ops.automation.jobs.flows.store import StepStore
from stage5_ops.automation.jobs.flows.values import Values

LONGEST = 10_000
"""A value with more characters of JSON is shown as its reference."""


def review_step(store: TaskStore, task_id: str) -> dict[str, object]:
    """Return the `job`, `params`, `onlyIf` and `forEach` of a PENDING step. Unknown values stay references."""
    if (step := StepStore(store).read(task_id)) is None:
        return {}
    values = Values(store)

    def shown(value: object) -> object:
        if not isinstance(value, Reference):
            return value
        if value.task and step.stored.phase != VALUES:
            with suppress(InvalidWorkflow):
                if len(compact_json(known := values.read(step, value))) <= LONGEST:
                    return known
        return value.document()

    plan = step.plan
    params = {**step.values, **{name: shown(reference_in(value) or value) for name, value in plan.params.items()}}
    only_if = plan.only_if.document() if isinstance(plan.only_if, Reference) else plan.only_if
    parts = {"job": plan.job or None, "params": params or None, "onlyIf": only_if, "forEach": shown(plan.for_each)}
    return {name: part for name, part in parts.items() if part is not None}

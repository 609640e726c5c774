"""What an approver sees of a step beside its command: its values, its condition and its items."""

from contextlib import suppress
from itertools import accumulate

from common.domain.errors import InvalidWorkflow
from common.features.stage5.flows.phases import VALUES
from common.features.stage5.flows.references import BadValue, Reference, reference_in
from common.store.tasks import TaskStore
from common.text.formatting import compact_json
from stage5_ops.automation.jobs.flows.store import StepStore
from stage5_ops.automation.jobs.flows.values import Values
from stage5_ops.base.approval_views import LONGEST, shortened


def review_step(store: TaskStore, task_id: str) -> dict[str, object]:
    """Return the `job`, `params`, `onlyIf` and `forEach` of a PENDING step. Unknown and long values stay references.

    A long list also has `numberOfItems` and `firstItems`. `longParams` has the start of each long parameter of a
    step with items or a child run. Any other step has these values in its environment or its keyword arguments.
    """
    if (step := StepStore(store).read(task_id)) is None:
        return {}
    values, plan = Values(store), step.plan
    too_long: dict[str, object] = {}

    def shown(value: object, param: str = "") -> object:
        if not isinstance(value, Reference):
            return value
        if value.task and step.stored.phase != VALUES:
            with suppress(InvalidWorkflow, BadValue):
                if len(compact_json(known := values.resolve(step, value).value)) <= LONGEST:
                    return known
                too_long[param] = known
        return value.document()

    params = {name: shortened(value) for name, value in step.values.items() if f"{name}.0" not in plan.params}
    params |= {name: shown(reference_in(value) or value, name) for name, value in plan.params.items()}
    only_if = plan.only_if.document() if isinstance(plan.only_if, Reference) else plan.only_if
    parts = {"job": plan.job or None, "params": params or None, "onlyIf": only_if, "forEach": shown(plan.for_each)}
    if isinstance(items := too_long.pop("", None), list):
        parts |= {"numberOfItems": len(items), "firstItems": _first(items)}
    if plan.kind and too_long:
        parts["longParams"] = {name: shortened(value) for name, value in too_long.items()}
    return {name: part for name, part in parts.items() if part is not None}


def _first(items: list[object]) -> list[object]:
    """Return as many of the first items as fit into LONGEST characters, and at least the start of one."""
    sizes = accumulate(len(compact_json(item)) + 1 for item in items)
    return [item for item, size in zip(items, sizes, strict=True) if size <= LONGEST] or [shortened(items[0])]

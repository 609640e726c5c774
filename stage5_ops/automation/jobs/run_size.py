"""Counts the tasks that a run is known to have before they are created. It reads no store.

The store counts the real tasks, and enforces the budget: stage5_ops/automation/jobs/flows/scripts/budget.lua.
"""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any

from common.features.stage5.flows.references import ITEM, BadValue, Condition, Reference, reference_in
from common.features.workflows.workflow import Workflow
from stage5_ops.automation.jobs.references.runs import Lookup

Known = Mapping[str, Any]
"""Parameters by their names. A value is UNKNOWN if it comes from a step."""
UNKNOWN = object()
EFFORT, DEPTH = 5000, 100
"""After EFFORT steps, each job is counted only once more, without values. Jobs deeper than DEPTH are not counted."""


class RunSize:
    """The count is never too high for a run that succeeds: a step that may be skipped counts without what it starts."""

    def __init__(self, lookup: Lookup) -> None:
        self._lookup, self._effort = lookup, 0
        self._sizes: dict[tuple[object, ...], int] = {}

    def of_workflow(self, workflow: Workflow, values: Known, depth: int = 0) -> int:
        """Return the number of its tasks, with all items, shards and child runs."""
        size, unsure = 0, set[str]()
        self._effort += len(workflow.tasks)
        for name in workflow.in_order():
            step = workflow.tasks[name]
            agents = _value(step.on_each, values)
            copies = len(set(map(str, agents))) if isinstance(agents, list) else step.shards or 1
            size += copies
            sources = {reference.task for reference in step.references.values()}
            if step.when == "failure" or sources & unsure or _value(step.only_if, values) not in (None, True):
                unsure.add(name)
            elif step.for_each is None:
                size += copies * self._of_job(step.job or "", step.params, values, depth)
            elif isinstance(items := _value(step.for_each, values), list):
                params = {param: step.params.get(param, {"from": ITEM}) for param in step.param_names}
                size += self.of_items(items, step.job or "", params, values, depth)
        return size

    def of_items(self, items: Sequence[Any], job_id: str, params: Known, values: Known, depth: int = 0) -> int:
        """Return the number of items and of the tasks in their child runs. `params` can refer to `values`."""
        # Only an item with a list in it can add to what all child runs have in common.
        nested = [item for item in items[: max(0, EFFORT - self._effort)] if job_id and isinstance(item, list | dict)]
        usual = self._of_job(job_id, params, {**values, ITEM: UNKNOWN}, depth)
        self._effort += len(nested)
        more = sum(max(0, self._of_job(job_id, params, {**values, ITEM: item}, depth) - usual) for item in nested)
        return len(items) * (1 + usual) + more

    def _of_job(self, job_id: str, params: Known, outer: Known, depth: int) -> int:
        revision = self._lookup(job_id) if job_id and depth < DEPTH else None
        if not (revision and revision.job.workflow):
            return 0
        values = {}
        for name, parameter in revision.job.params.items() if self._effort < EFFORT else ():
            given = _value(reference_in(params.get(name)) or params.get(name), outer)
            values[name] = parameter.default if given is None else given
        # Values are only passed on, so their identities tell them apart. Comparing long lists would take too long.
        key = (job_id, *map(id, values.values()))
        if key not in self._sizes:
            self._sizes[key] = 0  # For a circle, which is refused when it starts.
            self._sizes[key] = self.of_workflow(revision.job.workflow, values, depth + 1)
        return self._sizes[key]


def _value(written: object, values: Known) -> object:
    """Return a constant as it is, the value of a reference, or whether a condition holds."""
    if not isinstance(written, Reference):
        return written
    if (value := values.get(written.param, UNKNOWN)) is not UNKNOWN:
        with suppress(BadValue):
            return written.holds(value) if isinstance(written, Condition) else written.select(value)
    return UNKNOWN

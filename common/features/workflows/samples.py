"""Reads a workflow with thousands of items quickly: it counts all of them, but reads only those to show."""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import lru_cache

from common.domain.status import Status
from common.features.workflows.dependencies import WorkflowTaskState
from common.features.workflows.steps import STATE_OF, STATES, page_number, page_of, step_name
from common.features.workflows.store import StoredWorkflow, TaskOutline, WorkflowOperations

FEW = 200
"""A workflow with up to so many items is read completely."""
KEPT = 16
"""How many archived workflows keep their outline in memory."""
SUMMARIES = 128
"""How many ended workflows keep their summary in memory."""


@dataclass(frozen=True, slots=True)
class Sample:
    """Enough tasks of a workflow to give its status, times and warnings, and the wanted pages."""

    tasks: Sequence[WorkflowTaskState]
    counts: Mapping[str, int]
    """All its tasks by status."""
    items: Mapping[str, Mapping[str, str]]
    """For each step with forEach, the state of every item by its name, failures first."""


def many_items(stored: StoredWorkflow) -> list[str]:
    """Return the names of its items if there are more than a FEW."""
    steps = stored.fields.get("steps", "").split()
    items = stored.names[len(steps) :] if steps else []
    return items if len(items) > FEW else []


class Sampler:
    """Thread-safe; raises the errors of TaskStore."""

    def __init__(self, store: WorkflowOperations) -> None:
        self._store = store
        self._archived = lru_cache(KEPT)(self._read_completely)
        self._summaries: dict[tuple[object, ...], Sample] = {}

    def summary(self, stored: StoredWorkflow) -> Sample:
        """Return a sample without `items`, for lists. The items of an ended workflow are read only once."""
        steps = self._store.members(stored.only_steps())
        # A retry changes the end of a step. Warnings can be added to ended items without such a change.
        settled = all(step.status.final for step in steps) and not stored.had_warnings
        key = stored.workflow_id, stored.created_at, len(stored.names), *(step.finished_at for step in steps)
        if settled and (known := self._summaries.get(key)):
            return known
        sample = replace(self.read(stored), items={})
        if settled:
            if len(self._summaries) >= SUMMARIES:
                self._summaries.clear()
            self._summaries[key] = sample
        return sample

    def read(self, stored: StoredWorkflow, opened: str = "", page: int = 1, since: str = "") -> Sample:
        """Read a workflow that has `many_items`. The other arguments are those of `with_steps`."""
        # The steps come first: if one has ended by now, the counts of its items are final.
        steps, names = self._store.members(stored.only_steps()), many_items(stored)
        outlines = self._store.outlines(stored, names)
        if outlines is None:
            read = self._archived if all(step.status.final for step in steps) else self._read_completely
            ends = tuple(step.finished_at for step in steps)
            outlines = read(stored.workflow_id, stored.fields["createdAt"], " ".join(names), ends)
        wanted = {task.name for task in outlines if task.mark == "warned" or (since and _has_news(task, since))}
        # After a retry, the first item of a step has started earlier than the step itself.
        started = sorted(((task.started_at, task.name) for task in outlines if task.started_at), reverse=True)
        wanted.update({step_name(name): name for _, name in started}.values())
        items: dict[str, dict[str, str]] = {}
        for task in sorted(outlines, key=lambda task: (STATES.index(_state(task)), task.mark != "warned")):
            items.setdefault(step_name(task.name), {})[task.name] = _state(task)
        for states in items.values():
            wanted.update(page_of(list(states), page_number(list(states), opened, page)))
            # One item of each state, because the status of the step and of the workflow follows from them.
            wanted.update({state: name for name, state in states.items()}.values())
        counts = Counter([*(step.status for step in steps), *(task.status for task in outlines)])
        tasks = [*steps, *self._members(stored, [name for name in names if name in wanted])]
        return Sample(tasks, {str(status): counts[status] for status in Status if counts[status]}, items)

    def _members(self, stored: StoredWorkflow, names: Sequence[str]) -> list[WorkflowTaskState]:
        return self._store.members(StoredWorkflow(stored.fields | {"tasks": " ".join(names)}))

    def _read_completely(self, workflow_id: str, created: str, names: str, _ends: object) -> list[TaskOutline]:
        """`_ends` is only for the cache: a retry changes it."""
        stored = StoredWorkflow({"workflowId": workflow_id, "createdAt": created, "tasks": names})
        return list(map(_outline, self._store.members(stored)))


def _outline(task: WorkflowTaskState) -> TaskOutline:
    mark = "skipped" if task.skipped else "warned" if task.warnings else ""
    return TaskOutline(task.name, task.status, mark, task.started_at, task.finished_at)


def _state(task: TaskOutline) -> str:
    return task.mark if task.mark in STATES else STATE_OF.get(task.status, "waiting")


def _has_news(task: TaskOutline, since: str) -> bool:
    return bool(task.started_at and task.finished_at >= since) or _state(task) == "running"

"""The list of a step with `forEach`, and the task for each of its items."""

import hashlib
import json
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import cached_property
from itertools import chain
from typing import Any, NamedTuple

from common.domain.errors import InvalidWorkflow, Rejected
from common.domain.task import Submission
from common.features.admission.admit import admit
from common.features.admission.work import Way
from common.features.stage5.flows.budget import check_budget, with_reserve
from common.features.stage5.flows.references import ITEM, BadValue, Reference, reference_in
from common.features.stage5.flows.steps import JOB, StepPlan
from common.features.workflows.rollouts import turn_fields
from common.features.workflows.step_spec import MAX_ITEMS
from common.features.workflows.store import StoredWorkflow
from common.redis_client.fields import names_of
from common.store.tasks import TaskStore
from common.text.formatting import compact_json
from common.text.phrases import phrase
from dts_client.param_texts import as_text
from stage5_ops.automation.jobs.flows.binding import Binder, fields_of
from stage5_ops.automation.jobs.flows.sources import Source, value_for, with_advice
from stage5_ops.automation.jobs.flows.steps import Step, Wait
from stage5_ops.automation.jobs.flows.usage import references_of
from stage5_ops.automation.jobs.flows.values import Values
from stage5_ops.automation.jobs.references.checks import stored_jobs
from stage5_ops.automation.jobs.run_size import RunSize
from stage5_ops.base.store.runs import read_workflows
from stage5_ops.base.store.tasks import StoredTask, read_tasks

BATCH, BATCH_SIZE = 100, 1_048_576
"""The most items that one turn checks or creates, and about how many characters they have."""
LARGEST = 64 * 1_048_576
"""The most characters in all items of a step. Each has a copy of the command and the parameters."""
DEFAULT_MAX_PARALLEL_ITEMS = 1000
"""The default of `atOnce`. One script stops all items that hold a slot."""
TITLE_LENGTH = 60
_OF_STEP_ONLY = ("notify", "lateAfter", "delay", "startAt", "needs", "piece")
_INHERITED = (
    *(StoredTask.workflow_id, StoredTask.traceparent, StoredTask.tracestate, StoredTask.scheduled_by),
    *(StoredTask.retried_by, StoredTask.vouched, StoredTask.vouched_revision, StoredTask.allows_failure),
    StoredTask.subtask,
)
"""The fields that items copy from their step."""


class Item(NamedTuple):
    """The task for one item."""

    task: Submission
    fields: Sequence[str]
    """The names and values of its hash."""
    size: int


class ItemList:
    """Raises Rejected or BadValue if the items can't run, and Unavailable."""

    def __init__(self, store: TaskStore, step: Step, values: Values, params: Callable[[], Mapping[str, Any]]) -> None:
        """`params` returns those that all items have in common. They can be large, so most turns don't call it."""
        self._store, self._step, self._common = store, step, params
        self._binder, self._list = Binder(step), _read_list(step, values)
        self._items: list[Any] = self._list.value
        references = {name: reference_in(value) for name, value in step.plan.params.items()}
        renamed = {name: reference for name, reference in references.items() if reference and reference.param == ITEM}
        self._references = renamed or {ITEM: Reference.model_validate({"from": ITEM})}
        self._shared = _shared_fields(step, len(self._items))
        state = step.task_id, step.stored.created_at, step.round, values.version(step, references_of(step.plan))
        self._digest = values.sharing.remember(
            state, lambda: hashlib.sha256(json.dumps([self._items, params()], sort_keys=True).encode()).hexdigest()[:24]
        )
        if step.stored.has_items and step.stored.items_digest != self._digest:
            english = (
                "forEach: the list or a parameter has changed since the items were created. "
                "Start a new run: dts retry {} --all"
            )
            raise InvalidWorkflow(phrase("items-changed", english, step.workflow_id))
        if shared := values.sharing.for_items(step, params, self._references, len(self._items), self._digest):
            self._binder = Binder(step, shared)
        self._params = {} if shared else params()

    def pin(self) -> dict[str, str] | Wait:
        """Check the next batch of new items, so that none runs if one is invalid.

        Returns the fields that pin the list after the last batch, and before that a Wait that stores the progress.
        """
        stored, version = self._step.stored, f"{self._digest}:{self._step.round}"
        if stored.items_checked.startswith(f"{version} "):
            checked, size = map(int, stored.items_checked.split()[1:])
        else:
            checked, size = stored.items_made, 0
            self._check_budget()
        batch = self.batch(checked)
        checked, size = checked + len(batch), size + sum(item.size for item in batch)
        if size > LARGEST:
            english = (
                "forEach: the items need more than 64 MiB, because each has a copy of the command and the "
                "parameters. Pass large scripts as `files`, and large values as artifacts"
            )
            raise InvalidWorkflow(phrase("items-large", english))
        if checked < len(self._items):
            return Wait(fields={StoredTask.items_checked.name: f"{version} {checked} {size}"}, again=True)
        return {StoredTask.item_count.name: str(len(self._items)), StoredTask.items_digest.name: self._digest}

    def batch(self, first: int) -> list[Item]:
        """Return a batch of admitted items, from this number on."""
        batch, size = list[Item](), 0
        for number in range(first, min(first + BATCH, len(self._items))):
            try:
                batch.append(self._item(number))
            except (Rejected, BadValue) as error:
                raise InvalidWorkflow(
                    phrase("items-invalid", "forEach: item {}: {}", number, with_advice(error))
                ) from None
            size += batch[-1].size
            if size >= BATCH_SIZE:
                break
        admit(self._store, [item.task for item in batch], Way.TIME)
        return batch

    def _check_budget(self) -> None:
        """Fail before the first item if the list with its child runs is known to exceed the budget."""
        params = {name: {"from": name} for name in self._common()}
        params |= {name: reference.document() for name, reference in self._references.items()}
        size = RunSize(stored_jobs(self._store)).of_items(self._items, self._step.plan.job, params, self._common())
        if size > (budget := self._store.run_budget):
            check_budget(size, with_reserve(budget) if self._cleans_up() else budget)

    def _cleans_up(self) -> bool:
        """Return whether this step, or a step around its run, has `when: always`."""
        step = self._step.stored
        while step.when != "always":
            (run,) = read_workflows(self._store, [step.workflow_id], StoredWorkflow.parent, strict=False)
            if not run.parent:
                return False
            (step,) = read_tasks(self._store, [run.parent], StoredTask.when, StoredTask.workflow_id, strict=False)
        return True

    @cached_property
    def _fields_without_values(self) -> dict[str, str]:
        return _fields_of_item(_without_approval(self._binder.bind({}).task))

    def _item(self, number: int) -> Item:
        item, job, marks = self._list.part(number), self._step.plan.job, self._step.takes_marks
        of_item = {name: value_for(to, lambda _: item, marks=marks) for name, to in self._references.items()}
        values = {**self._params, **of_item}
        task, changes = self._binder.bind({} if job else values)
        task = _without_approval(task)
        own = _fields_of_item(task) if self._step.plan.named else self._fields_without_values | changes
        fields = [*chain(*own.items()), *self._shared, StoredTask.title.name, _title(item.as_plain().value)]
        if job:
            # Not in the plan's `params`, where an item could look like a reference.
            fields += [*StepPlan(JOB, job).fields(), StoredTask.values_json.name, compact_json(values)]
        elif self._binder.has_gate:
            # It has its values, but resolve_step.lua has to check its work when it has got a slot.
            fields += StepPlan().fields()
        return Item(task, fields, sum(map(len, fields)) + len(self._step.stored.needs_json))


def _without_approval(task: Submission) -> Submission:
    """The script gives an item the approval of its step."""
    run = task.job_run
    return task.as_run(replace(run, approval=None)) if run and run.approval else task


def _fields_of_item(task: Submission) -> dict[str, str]:
    return {name: value for name, value in fields_of(task).items() if name not in _OF_STEP_ONLY}


def _read_list(step: Step, values: Values) -> Source:
    source = step.plan.for_each
    found = values.resolve(step, source) if isinstance(source, Reference) else Source(source, "", step.takes_marks)
    if not isinstance(items := found.value, list):
        english = "forEach: {} is not a list; return a JSON list, not a set or dict. A command can use `returns: lines`"
        raise InvalidWorkflow(phrase("items-no-list", english, str(source)))
    if len(items) > MAX_ITEMS:
        english = "forEach: the list has {:,} items, and the limit is {:,}; put more work into each item"
        raise InvalidWorkflow(phrase("items-many", english, len(items), MAX_ITEMS))
    return found


def _shared_fields(step: Step, count: int) -> list[str]:
    """Return the names and values that make a task one of the `count` items of this step."""
    fields: dict[str, object] = {name: step.fields.get(name) for name in names_of(_INHERITED)}
    fields |= {StoredTask.item_of.name: step.task_id, "group": step.task_id, "linked": 1, "stage5": 1}
    fields |= {**step.plan.rollout, **turn_fields(step.plan.rollout.get("atOnce", DEFAULT_MAX_PARALLEL_ITEMS), count)}
    return [text for name, value in fields.items() if value for text in (name, str(value))]


def _title(value: object) -> str:
    """Return an item as one short line. Paths and URLs often differ only at their end."""
    text = as_text(value)
    if len(text) > TITLE_LENGTH:
        text = f"{text[: TITLE_LENGTH // 2 - 3]}...{text[-TITLE_LENGTH // 2 :]}"
    if text.isprintable():
        return text
    return "".join(character if character.isprintable() else " " for character in text)

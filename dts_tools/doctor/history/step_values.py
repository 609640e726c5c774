"""Checks the items and the values that task-managers have given to steps: I33 and I34.

It does not use the code that resolves steps. A value that is no longer stored, or was replaced since, proves nothing.
Encoded values are compared without their marks, so a mark shows as a difference if its task would not decode it.
"""

import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from common.domain.status import FINAL, Status, Verb
from common.features.stage5.flows.references import ITEM, BadValue, Condition, Reference, reference_in
from common.features.stage5.flows.shared_values import PLACEHOLDER
from common.features.stage5.flows.steps import StepPlan
from common.features.stage5.jobs.periods import shift_of
from common.features.stage5.trust import SHARED
from common.text.timestamps import to_seconds, to_seconds_or_zero
from dts_client.marks import plain
from dts_tools.doctor.history.invariants import I33, I34, Violation
from dts_tools.doctor.history.records import TaskRecords
from dts_tools.doctor.history.references import NOTHING, as_text, pointed_at, shows_mask, with_elements
from dts_tools.doctor.history.spellings import can_mean, in_decimals

Fields = Mapping[str, str]
ReadTasks = Callable[[Sequence[str], Sequence[str]], Sequence[Fields]]
"""Gets ids of tasks and names, and returns those fields of each task; '' for missing ones. Raises Unavailable."""
_RESULT = ("status", "createdAt", "finishedAt", "returned", "type")
_ITEM = (*_RESULT, "itemOf", "env", "kwargs", "encoded", "stepValues", "workflow", "jobParams", SHARED)
_SOURCE = (*_RESULT, "gaps", "reason", "itemsMade")
_STEP = (*_ITEM, "step", "itemsMade")


def check_step(life: TaskRecords, read: ReadTasks, kept_since: float) -> list[Violation]:
    """Check a step that has succeeded. Tasks that were created before `kept_since` may have been deleted."""
    if not (life.stored and life.stored.is_step and life.stored.status is Status.SUCCESS):
        return []
    resolved = [
        entry.at for entry in life.entries if entry.verb is Verb.RESOLVE and not (entry.opens or entry.after.final)
    ]
    if not resolved:
        return [Violation(I34, life.task_id, "it ran before its values were filled in")]
    (fields,) = read([life.task_id], _STEP)
    try:
        step = _Step(life.task_id, fields, StepPlan.parse(fields["step"]), resolved[-1], read)
        found = [Violation(I34, life.task_id, seen) for seen in step.wrong_values()]
        if step.plan.for_each is not None and life.created > kept_since:
            found += [Violation(I33, life.task_id, seen) for seen in step.wrong_items()]
    except (BadValue, ValueError, TypeError) as error:
        found = [Violation(I34, life.task_id, f"its values can't be read: {type(error).__name__}")]
    # It may have been retried or deleted during the check.
    (now,) = read([life.task_id], ("createdAt", "attempt", "status")) if found else ({},)
    state = to_seconds_or_zero(now.get("createdAt")), now.get("attempt"), now.get("status")
    return found if state == (life.stored.created, str(life.stored.attempt), Status.SUCCESS) else []


@dataclass(frozen=True, slots=True)
class _Step:
    """Messages have only names, because values may be long or private."""

    task_id: str
    fields: Fields
    plan: StepPlan
    resolved_at: float
    read: ReadTasks

    def wrong_values(self) -> Iterator[str]:
        condition = self.plan.only_if
        if condition is False or (
            isinstance(condition, Condition)
            and not all(_holds(condition, value) for value, _ in self._source(condition))
        ):
            yield "it ran although its onlyIf does not hold"
        for name, reference in self._references().items():
            for value, gaps in self._source(reference) if reference.task else ():
                if shows_mask(value, gaps):
                    yield f"its parameter {name} has a masked secret"
                elif value is NOTHING or not self._has(self.fields, name, value):
                    yield f"its parameter {name} is not what {reference.task} has returned"

    def wrong_items(self) -> Iterator[str]:
        made = int(self.fields["itemsMade"] or 0)
        *items, beyond = self.read([f"{self.task_id}.{number}" for number in range(made + 1)], _ITEM)
        own = self.task_id, self.fields["createdAt"]
        if (beyond["itemOf"], beyond["createdAt"]) == own:
            yield f"it has more than its {made} items"
        for number, item in enumerate(items):
            if (item["itemOf"], item["createdAt"], item["status"]) != (*own, Status.SUCCESS):
                yield f"it has succeeded, but its item {number} is {item['status'] or 'missing'}"
                return
        if self.fields["returned"] and _returned(self.fields) != list(map(_returned, items)):
            yield "its value is not the list of its items' values"
        source = self.plan.for_each
        for values, _ in self._source(source) if isinstance(source, Reference) else [(source or (), "")]:
            yield from self._other_than(values, items)

    def _other_than(self, values: Sequence[Any], items: Sequence[Fields]) -> Iterator[str]:
        if len(values) != len(items):
            yield f"it has {len(items)} items for a list of {len(values)}"
        renamed = {name: reference for name, reference in self._references().items() if reference.param == ITEM}
        for number, (value, item) in enumerate(zip(values, items, strict=False)):
            expected = {name: _of_item(reference, value) for name, reference in renamed.items()} or {ITEM: value}
            if not all(self._has(item, name, part) for name, part in expected.items()):
                yield f"its item {number} is not from its list"

    def _references(self) -> dict[str, Reference]:
        return {name: reference for name, value in self.plan.params.items() if (reference := reference_in(value))}

    def _source(self, reference: Reference) -> Iterator[tuple[Any, Any]]:
        """Yield the value and the gaps that a reference had when the step was resolved, if they are still stored."""
        for whole in self._whole(reference):
            value, gaps = pointed_at(reference.at, *whole)
            if value is not NOTHING and ': "failed"' in json.dumps(gaps):
                # A step of a child run was allowed to fail. Only a default can have filled that part.
                yield from () if reference.has_default or reference is self.plan.for_each else [(NOTHING, "")]
                continue
            parts = value if isinstance(value, list) else [value]
            if not (reference.has_default and NOTHING in parts):
                yield value, gaps
                continue
            fallback = reference.fallback
            for default, its_gaps in self._source(fallback) if fallback else [(reference.default, "")]:
                if value is NOTHING:
                    yield default, its_gaps
                else:
                    yield [default if part is NOTHING else part for part in parts], gaps

    def _whole(self, reference: Reference) -> Iterator[tuple[Any, Any]]:
        source, size = f"{self.fields['workflow']}.{reference.task}", self.plan.groups.get(reference.task)
        tasks = steps = self.read([source], _SOURCE) if size is None else []
        if steps and steps[0]["reason"] in ("EXECUTOR_ERROR", "CANCELLED"):
            size = int(steps[0]["itemsMade"] or 0) or None
        if size is not None:
            tasks = self.read([f"{source}.{number}" for number in range(size)], _SOURCE)
        if all(
            task["status"] in FINAL and to_seconds(task["finishedAt"]) <= self.resolved_at for task in (*steps, *tasks)
        ):
            values = [_returned(task) if task["status"] == Status.SUCCESS else NOTHING for task in tasks]
            gaps = {str(at): json.loads(task["gaps"] or '""') for at, task in enumerate(tasks)}
            single = size is None or all(task["reason"] == "SKIPPED" for task in tasks)
            yield (values[0], gaps["0"]) if single else (values, gaps)

    def _has(self, task: Fields, name: str, value: Any) -> bool:
        parts = value if isinstance(value, list) else [value]
        if self.plan.named and any(part is None or shift_of(part) for part in parts):
            # A job converts these values.
            return True
        given, read = value, json.loads(task["jobParams"] or "{}")
        if self.plan.named and name in read and can_mean(given, read[name]):
            value = read[name]
        unread = [PLACEHOLDER] if task[SHARED] else []
        for field in ("stepValues", "kwargs"):
            if name in (values := with_elements(self._plain_arguments(task, field), name)):
                # Defaults and constant items still have the marks of their sender.
                sent = plain(value) if name.partition(".")[0] in self.plan.encoded else value
                return values[name] in (given, value, sent, *unread)
        variable = json.loads(task["env"] or "{}").get(f"PARAM_{name.upper()}")
        return in_decimals(variable) in (in_decimals(as_text(value)), *unread)

    def _plain_arguments(self, task: Fields, field: str) -> dict[str, Any]:
        values = json.loads(task[field] or "{}")
        for_items = field == "stepValues" and task["type"] == "CALL" and not self.plan.named
        encoded = values if for_items else json.loads(task["encoded"] or "[]")
        return {name: plain(value) if name in encoded else value for name, value in values.items()}


def _holds(condition: Condition, value: Any) -> bool:
    if condition.not_equals is not None:
        return value is not NOTHING and not _equal(value, condition.not_equals)
    return _equal(value, True if condition.equals is None else condition.equals)


def _equal(value: Any, wanted: Any) -> bool:
    if isinstance(value, str) and isinstance(wanted, str):
        return value.strip() == wanted.strip()
    return bool(value == wanted) and isinstance(value, bool) == isinstance(wanted, bool)


def _of_item(reference: Reference, item: Any) -> Any:
    value, _ = pointed_at(reference.at, item)
    return reference.default if value is NOTHING else value


def _returned(task: Fields) -> Any:
    value = json.loads(task["returned"] or "null")
    return plain(value) if task["type"] == "CALL" else value

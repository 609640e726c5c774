"""Finds the schedules and steps that give an empty text to a parameter that refuses it.

Version 0.5.0 accepted them. Those that are stored keep running and can be edited, but no new one is accepted.
"""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any

from common.domain.errors import Rejected
from common.features.schedules.schedule import Schedule
from common.features.workflows.workflow import Workflow
from common.store.tasks import TaskStore
from common.text.phrases import in_sequence, phrase
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.parameters import EMPTY
from stage5_ops.automation.jobs.references.runs import Lookup, filled_in, find


def empty_values(lookup: Lookup, name: str, definition: Job | Schedule) -> list[tuple[str, str]]:
    """Return the field of each such value, like `schedule.params.dir`, and the job that gets it."""
    found: list[tuple[str, str]] = []
    # Other checks report a missing job.
    with suppress(Rejected):
        if isinstance(definition, Job):
            found += _of_steps(lookup, definition.workflow, _defaults(definition))
            if definition.schedule:
                found += _of_run(lookup, name, definition.schedule.params, "schedule.")
        elif definition.job:
            found += _of_run(lookup, definition.job, definition.params, "")
        else:
            found += _of_steps(lookup, definition.workflow, {})
    return found


def why_newly_empty(store: TaskStore, before: Lookup, after: Lookup, name: str, new: Job | Schedule) -> str:
    """Return the error if a definition has such values after a change that it does not have now; otherwise ''."""
    found = empty_values(after, name, new)
    if found and (old := _stored(store, before, name, new)):
        known = empty_values(before, name, old)
        found = [item for item in found if item not in known]
    return in_sequence(phrase("in-field", "{}: {}", field, EMPTY) for field, _ in found[:5]) if found else ""


def _stored(store: TaskStore, lookup: Lookup, name: str, new: Job | Schedule) -> Job | Schedule | None:
    with suppress(Rejected):
        if isinstance(new, Job):
            return find(lookup, name).job
        (stored,) = store.schedules([name])
        return stored.schedule if stored else None
    return None


def _defaults(job: Job) -> dict[str, Any]:
    return {name: parameter.default for name, parameter in job.params.items()}


def _of_run(lookup: Lookup, job_id: str, values: Mapping[str, Any], place: str) -> Iterator[tuple[str, str]]:
    job = find(lookup, job_id).job
    for name, value in values.items():
        if name not in job.params or not isinstance(value, str) or value.strip():
            continue
        if job.params[name].problem(value) is EMPTY:
            yield f"{place}params.{name}", job_id
        elif job.workflow:
            passed = {*_of_steps(lookup, job.workflow, {name: value})} - {*_of_steps(lookup, job.workflow, {})}
            yield from sorted({(f"{place}params.{name}", inner) for _, inner in passed})


def _of_steps(lookup: Lookup, workflow: Workflow | None, outer: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    for name, task in workflow.tasks.items() if workflow else ():
        if task.job and find(lookup, task.job).job.task:
            yield from _of_run(lookup, task.job, filled_in(task.params, outer), f"workflow.tasks.{name}.")

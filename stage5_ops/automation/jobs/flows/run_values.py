"""Reads what the steps of an ended run have returned, also from the archive."""

import json
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from common.domain.batches import batches
from common.domain.errors import InvalidWorkflow, Unavailable
from common.domain.ids import task_id_of
from common.domain.result import LARGEST_RETURN
from common.domain.status import Status
from common.domain.task_limits import CALL
from common.features.workflows.dependencies import WorkflowTaskState
from common.features.workflows.store import StoredWorkflow
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from dts_client.marks import has_marks
from stage5_ops.automation.jobs.flows.sources import Source, gaps_of_task
from stage5_ops.automation.jobs.flows.usage import read_plans
from stage5_ops.base.gaps import Gaps, gaps_of_parts

MAX_TASKS_PER_READ = 20
Sources = dict[str, str | list[str]]
"""By the name of a step: the id of its task, or those of its shards or machines."""


class TooLarge(InvalidWorkflow):
    """The values of a run's steps are too large together."""


@dataclass(frozen=True, slots=True)
class RunValues:
    """The plain values of steps by their names, without those that returned none."""

    values: dict[str, Any]
    trusted: bool
    """Whether they all come from trusted tasks."""
    gaps: Gaps


def sources_of(stored: StoredWorkflow) -> Sources:
    """Return all steps of a workflow. A forEach step has the values of its items itself."""
    found: Sources = {name: task_id_of(stored.workflow_id, name) for name in stored.names if "." not in name}
    for name in stored.names:
        if isinstance(members := found.setdefault(name.partition(".")[0], []), list):
            members.append(task_id_of(stored.workflow_id, name))
    return found


def read_child_values(store: TaskStore, run: StoredWorkflow, tasks: Sequence[WorkflowTaskState]) -> RunValues | None:
    """Return the values of a run for a step; None if they are too large, or if one of its steps has dropped its own."""
    try:
        results = read_run_values(store, sources_of(run), run.created_at)
    except TooLarge:
        return None
    plans = read_plans(store, run.workflow_id)
    succeeded = {task.name for task in tasks if task.status is Status.SUCCESS}
    without_value = (succeeded & plans.keys()) - results.values.keys()
    return None if any(plans[name][0].job for name in without_value) else results


def read_run_values(store: TaskStore, sources: Sources, created_at: str) -> RunValues:
    """`created_at` is that of the run, because its id can be used again. Raises InvalidWorkflow and Unavailable."""
    ids = [task_id for source in sources.values() for task_id in (source if isinstance(source, list) else [source])]
    found, gaps, size, trusted = dict[str, Any](), dict[str, Gaps](), 0, True
    for batch in batches(ids, MAX_TASKS_PER_READ):
        for task_id, task in zip(batch, store.get_many(batch), strict=True):
            if task is None or task.created_at != created_at:
                raise InvalidWorkflow(phrase("nested.gone", "{} does not exist any more", task_id))
            if not task.status.final:
                raise Unavailable(phrase("flow.retried", "{} was retried, and has not ended yet", repr(task_id)))
            reason, stored_gaps = (task.result.reason, task.result.gaps_json) if task.result else (None, "")
            gaps[task_id] = gaps_of_task(task.status, reason, stored_gaps)
            if task.result and task.result.returned_json:
                value = json.loads(task.result.returned_json)
                plain = Source(value, gaps[task_id], task.spec.type == CALL and has_marks(value)).as_plain()
                found[task_id], gaps[task_id] = plain.value, plain.gaps
                size += len(task.result.returned_json.encode()) + len(task_id)
                trusted &= task.trust.trusted
        if size > LARGEST_RETURN:
            english = "the values of the run's steps have more than 4 MiB together; pass large data as artifacts"
            raise TooLarge(phrase("nested.too-large", english))
    tasks = {task_id: Source(found.get(task_id), gaps[task_id]) for task_id in ids}
    steps = {
        name: Source.of_list([tasks[task_id] for task_id in source]) if isinstance(source, list) else tasks[source]
        for name, source in sources.items()
    }
    values = {
        name: steps[name].value for name, source in sources.items() if isinstance(source, list) or source in found
    }
    return RunValues(values, trusted, gaps_of_parts((name, step.gaps) for name, step in steps.items()))

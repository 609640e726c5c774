"""Reads the steps of many child runs together, for the table on the page of their outer run."""

from collections.abc import Sequence
from typing import TypedDict

from common.domain.status import Status
from common.features.stage5.run_warnings import LEFT_OUT
from common.features.workflows.answers import StepDocument
from common.features.workflows.operations import task_documents
from common.features.workflows.steps import first_failure, steps_of
from common.features.workflows.store import StoredWorkflow
from common.store.tasks import TaskStore
from common.text.formatting import json_object

MOST_TASKS = 40
"""A child run with more tasks is not read. Its items don't count."""


class ChildSteps(TypedDict):
    """What the table needs besides the outer run."""

    steps: dict[str, list[StepDocument]]
    """The steps of each child run, by its id. A fan-out has no `tasks`, and its first agents in `agent`."""
    leftOut: dict[str, list[str]]
    """The machines that each step of the outer run has left out with a warning, and has not got since."""
    rollbacks: dict[str, str]
    """SUCCESS or FAILED, by the id of each child run whose machine has had a rollback."""


def read_child_steps(store: TaskStore, workflow_id: str, child_ids: Sequence[str]) -> ChildSteps:
    """Read from Redis and the archive. Raises Unavailable."""
    outer, *found = store.workflows([workflow_id, *child_ids])
    own = set(outer.task_ids if outer else ())
    children = [child.only_steps() for child in found if child and child.parent in own]
    rollbacks = _rollbacks(store, outer, children) if outer else {}
    children = [child for child in children if len(child.names) <= MOST_TASKS]
    steps = {
        child.workflow_id: [_without_tasks(step) for step in steps_of(task_documents(child, tasks))]
        for child, tasks in zip(children, store.members_of_each(children), strict=True)
    }
    return {"steps": steps, "leftOut": _left_out(outer) if outer else {}, "rollbacks": rollbacks}


def _rollbacks(store: TaskStore, run: StoredWorkflow, children: Sequence[StoredWorkflow]) -> dict[str, str]:
    child_ids = {(str(child.parent).split(".")[-2], child.machine): child.workflow_id for child in children}
    undoes = {
        f"{step}.{number}": child_id
        for step, each in run.each.items()
        for number, machine in enumerate(each["agents"])
        if (child_id := child_ids.get((each.get("reached", ""), machine)))
    }
    tasks = store.members(StoredWorkflow(run.fields | {"tasks": " ".join(undoes)})) if undoes else []
    # Of several rollbacks of one machine, a failed one counts.
    return {
        undoes[task.name]: status
        for status in (Status.SUCCESS, Status.FAILED)
        for task in tasks
        if task.when == "failure" and task.status is status
    }


def _without_tasks(step: StepDocument) -> StepDocument:
    shown = first_failure([step]) or step
    agents = sorted({task["agent"] for task in step.get("tasks", [step]) if task["agent"]})
    summary = step | {"taskId": shown["taskId"], "agent": ", ".join([*agents[:3], "…"] if agents[3:] else agents)}
    summary.pop("tasks", None)
    return summary


def _left_out(run: StoredWorkflow) -> dict[str, list[str]]:
    # `each` also counts machines with other labels as left out. The warnings name only those that were meant.
    records = [record for record in map(json_object, run.warnings_json.splitlines()) if record.get("kind") == LEFT_OUT]
    return {
        step: [
            record["agent"]
            for record in records
            if step in record.get("steps", ()) and record["agent"] not in each["agents"]
        ]
        for step, each in run.each.items()
    }

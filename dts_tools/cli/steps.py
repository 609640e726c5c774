"""Reads a workflow by steps, from an API or a store."""

import threading
from typing import cast

from common.features.workflows.answers import WorkflowDocument
from dts_tools.cli.connection import TaskConnection
from dts_tools.cli.errors import NotFound

LARGE = 1000
"""A workflow with more tasks is polled less often, because the server counts all of them for each answer."""
TASKS_PER_SECOND = 5000


def read_steps(
    connection: TaskConnection,
    workflow_id: str,
    step: str = "",
    page: int = 1,
    *,
    since: str = "",
    values: bool = False,
) -> WorkflowDocument:
    """Return the workflow with its steps; see StoreWorkflows.workflow_steps. Raises NotFound."""
    found = connection.tasks.workflow_steps(workflow_id, step, page, since, values)
    if found is None:
        raise no_workflow(workflow_id)
    names = [known["name"] for known in found["steps"]]
    if step and step not in names:
        raise NotFound(f"{workflow_id} has no step {step!r}. Its steps are: {', '.join(names)}")
    return found


def find_workflow(connection: TaskConnection, workflow_id: str) -> WorkflowDocument | None:
    """Return the workflow with its tasks, or None if it does not exist."""
    return cast(WorkflowDocument | None, connection.tasks.workflow(workflow_id))


def find_steps(connection: TaskConnection, workflow_id: str) -> WorkflowDocument | None:
    """Return the workflow with its steps, or None if it does not exist."""
    try:
        return read_steps(connection, workflow_id)
    except NotFound:
        return None


def no_workflow(workflow_id: str) -> NotFound:
    """Return the error for an unknown id."""
    return NotFound(f"there is no workflow {workflow_id!r}. `dts workflow list` shows the existing ones")


def rest_if_large(connection: TaskConnection, workflow: WorkflowDocument) -> None:
    """Block before the next poll of a large workflow."""
    if (count := sum(workflow["counts"].values())) > LARGE:
        connection.clock.wait(threading.Event(), count / TASKS_PER_SECOND)

"""Reads a workflow by steps, from an API or a store. Internal."""

import threading
from typing import cast

from common.features.workflows.answers import WorkflowDocument
from common.features.workflows.steps import with_steps
from dts_client.http import Refused
from dts_client.resources import item_path
from dts_client.workflows import PATH
from dts_tools.cli.connection import TaskConnection
from dts_tools.cli.errors import NotFound

LARGE = 1000
"""A workflow with more tasks is polled less often, because the server counts all of them for each answer."""
TASKS_PER_SECOND = 5000


def read_steps(
    place: TaskConnection, workflow_id: str, step: str = "", page: int = 1, *, since: str = "", values: bool = False
) -> WorkflowDocument:
    """Return the workflow with its steps; see StoreWorkflows.workflow_steps. Raises NotFound."""
    if http := getattr(place.tasks, "http", None):
        query = [("step", step), ("page", str(page)), ("since", since), ("values", str(values).lower())]
        try:
            found: WorkflowDocument | None = http.ask("GET", f"{item_path(PATH, workflow_id)}/steps", query=query)
        except Refused as refused:
            if refused.status != 404:
                raise
            # APIs before 0.7.0 lack the route.
            workflow = find_workflow(place, workflow_id)
            found = workflow and with_steps(workflow, step, page, since)
    else:
        found = place.service.workflow_steps(workflow_id, step, page, since, values)
    if found is None:
        raise no_workflow(workflow_id)
    names = [known["name"] for known in found["steps"]]
    if step and step not in names:
        raise NotFound(f"{workflow_id} has no step {step!r}. Its steps are: {', '.join(names)}")
    return found


def find_workflow(place: TaskConnection, workflow_id: str) -> WorkflowDocument | None:
    """Return the workflow with its tasks, or None if it does not exist."""
    return cast(WorkflowDocument | None, place.tasks.workflow(workflow_id))


def find_steps(place: TaskConnection, workflow_id: str) -> WorkflowDocument | None:
    """Return the workflow with its steps, or None if it does not exist."""
    try:
        return read_steps(place, workflow_id)
    except NotFound:
        return None


def no_workflow(workflow_id: str) -> NotFound:
    """Return the error for an unknown id."""
    return NotFound(f"there is no workflow {workflow_id!r}. `dts workflow list` shows the existing ones")


def rest_if_large(place: TaskConnection, workflow: WorkflowDocument) -> None:
    """Block before the next poll of a large workflow."""
    if (count := sum(workflow["counts"].values())) > LARGE:
        place.clock.wait(threading.Event(), count / TASKS_PER_SECOND)

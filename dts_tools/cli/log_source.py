"""Chooses the task whose output `dts logs` prints for a run or a step."""

from collections.abc import Sequence
from functools import partial

from common.features.workflows.answers import StepDocument
from common.features.workflows.steps import failure_path, label, listed_tasks, state_of, step_name, steps_of
from dts_tools.cli.api_task import AnyTask
from dts_tools.cli.connection import TaskConnection
from dts_tools.cli.errors import NotFound
from dts_tools.cli.run_names import FoundRun
from dts_tools.cli.steps import find_steps, find_workflow, read_steps
from dts_tools.output.console import one_line, print_note


def task_with_output(connection: TaskConnection, run: FoundRun) -> AnyTask | None:
    """Return this task, or choose one of this run or step and name it on stderr; None for a run without a failure."""
    given = run.id
    task = connection.tasks.get(given) if run.is_task else None
    # No agent runs a step that has items or a child run.
    if task and (task.agent or not task.workflow):
        return task
    around = task.workflow if task else run.workflow_id
    steps = read_steps(connection, given)["steps"] if run.is_workflow else _step(connection, given, around)
    failed = failure_path(steps, partial(find_steps, connection))
    if run.is_workflow and not failed:
        return None
    if run.is_workflow:
        print_note(f"For the output of all steps: dts logs -f {given}")
    path = failed or _first_active(connection, steps)
    if path and (task_id := path[-1]["taskId"]) != given:
        which = "The first failure is" if failed else "No task of this step has failed. This is"
        print_note(f"{which} {one_line(' / '.join(map(label, path)))}: dts logs {task_id}")
        task = connection.tasks.get(task_id)
    if task is None:
        raise NotFound(f"there is no task {given}. `dts list` shows the existing ones")
    return task


def _step(connection: TaskConnection, step_id: str, workflow_id: str) -> Sequence[StepDocument]:
    """Return a list with only this step or item; an empty one if the workflow does not have it."""
    name = step_id.removeprefix(f"{workflow_id}.")
    workflow = find_steps(connection, workflow_id) if workflow_id else None
    if workflow is None:
        return []
    found = [entry for entry in (*workflow["steps"], *listed_tasks(workflow["steps"])) if entry["name"] == name]
    if not found and name != step_name(name) and (whole := find_workflow(connection, workflow_id)):
        # The item is not on the first page of its step.
        return steps_of(task for task in whole["tasks"] if task["name"] == name)
    return found[:1]


def _first_active(connection: TaskConnection, steps: Sequence[StepDocument]) -> list[StepDocument]:
    """Like `failure_path`, for a task that runs, or else the first one that has started."""
    if not (tasks := listed_tasks(steps)):
        return []
    first = min(tasks, key=lambda task: (state_of(task) != "running", not task["startedAt"]))
    child = find_steps(connection, first["child"]) if first.get("child") else None
    return [first, *_first_active(connection, child["steps"] if child else ())]

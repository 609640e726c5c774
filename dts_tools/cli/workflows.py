"""Reads, prints and waits for a workflow, for all commands on runs."""

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any

from common.domain.status import Status
from common.features.workflows.answers import WorkflowDocument
from common.features.workflows.steps import first_failure, label, listed_tasks, steps_of
from common.text.formatting import plural
from dts_client.errors import DtsError
from dts_client.workflows import last_to_end
from dts_tools.cli.approval_notes import ApprovalNotes
from dts_tools.cli.connection import TaskConnection
from dts_tools.cli.errors import NotFound
from dts_tools.cli.steps import find_workflow, no_workflow, read_steps, rest_if_large
from dts_tools.cli.views.task import failure_cause
from dts_tools.cli.views.workflow import progress_of, show_workflow, step_progress
from dts_tools.cli.watcher import TaskWatcher
from dts_tools.output.console import on_terminal, print_json, print_note, status_cell, waiting
from dts_tools.output.exit_codes import ExitCode


def require_workflow(place: TaskConnection, workflow_id: str) -> WorkflowDocument:
    """Return the workflow. Raises NotFound."""
    found = find_workflow(place, workflow_id)
    if found is None:
        raise no_workflow(workflow_id)
    return found


def read_to_show(
    connection: TaskConnection, workflow_id: str, step: str = "", page: int | None = None, *, as_json: bool
) -> WorkflowDocument:
    """Return the workflow with `steps` for people. Programs get `tasks`: all, those of a step, or those of a page."""
    for_people = on_terminal() and not as_json
    if not step:
        return (
            read_steps(connection, workflow_id, values=True)
            if for_people
            else require_workflow(connection, workflow_id)
        )
    found = read_steps(connection, workflow_id, step, page or 1, values=for_people)
    steps = found.pop("steps")
    if not (for_people or page):
        steps = steps_of(require_workflow(connection, workflow_id)["tasks"])
    chosen = next(known for known in steps if known["name"] == step)
    if page and page > (last := chosen.get("pages", 1)):
        raise NotFound(f"{step} has no page {page}; its last page is {last}")
    return found | ({"steps": [chosen]} if for_people else {"tasks": listed_tasks([chosen])})


def print_workflow(connection: TaskConnection, found: WorkflowDocument, step: str = "", *, as_json: bool) -> None:
    """Print what `read_to_show` has returned."""
    if as_json:
        print_json(found)
    else:
        show_workflow(found, connection.clock.time(), step)
        _print_cause(connection, found)
        if (job := found.get("job")) and job.get("doneBy"):
            print_note(f"Done by {job['doneBy']}, so it needs no retry.")


def _print_cause(connection: TaskConnection, workflow: WorkflowDocument) -> None:
    """Print the line that names the error of the first failure, if its task can be read."""
    if failed := first_failure(workflow.get("steps") or workflow.get("tasks", ())):
        with suppress(DtsError):
            task = connection.tasks.get(failed["taskId"])
            if task and (cause := failure_cause(task)):
                print_note(f"{failed['name']} failed: {cause}")


def print_agents(each: dict[str, dict[str, Any]]) -> None:
    """Print which agents got a task of their own, and which did not."""
    for name, one in each.items():
        if step := one.get("reached"):
            print_note(f"{name} runs only on agents that {step} reaches")
            continue
        print_note(f"{name} runs on {plural(len(one['agents']), 'agent')}: {', '.join(one['agents'])}")
        others = {agent: why for agent, why in one["leftOut"].items() if not why.startswith("has no label")}
        if count := len(one["leftOut"]) - len(others):
            print_note(f"{name} does not run on {count} {'agent' if count == 1 else 'agents'} without its labels")
        for agent, why in others.items():
            print_note(f"{name} does not run on {agent}: {why}")


@contextmanager
def noting_workflow_continues(workflow_id: str) -> Iterator[None]:
    """If the user stops waiting, print that the workflow continues."""
    try:
        yield
    except KeyboardInterrupt:
        print_note(f"The workflow continues: `dts get {workflow_id}` shows it, `dts cancel {workflow_id}` stops it.")
        raise


def watch_workflow(place: TaskConnection, workflow_id: str, *, as_json: bool, step: str = "") -> int:
    """Wait until the workflow or one of its steps has ended, and show it. Returns the exit code."""
    print_note(f"workflow {workflow_id}")
    watcher, approvals = TaskWatcher(place.tasks, place.clock, workflow_id), ApprovalNotes(place)
    with noting_workflow_continues(workflow_id), waiting() as update:
        while True:
            found = watcher.request(lambda: read_steps(place, workflow_id))
            status = next((known for known in found["steps"] if known["name"] == step), found)["status"]
            if Status(status).final:
                break
            approvals.of_workflow(found)
            update(status_cell(found["status"]), progress_of(found), *_first_bar(found, step, place.clock.time()))
            rest_if_large(place, found)
            watcher.await_end(last_to_end(found["steps"]), brief=True)
    print_workflow(
        place, watcher.request(lambda: read_to_show(place, workflow_id, step, as_json=as_json)), step, as_json=as_json
    )
    return ExitCode.OK if status == Status.SUCCESS else ExitCode.FAILED


def _first_bar(workflow: WorkflowDocument, step: str, now: float) -> list[str]:
    """Return the name and the bar of the first running task that reports progress, in this step or in any."""
    for task in listed_tasks([known for known in workflow["steps"] if step in ("", known["name"])]):
        if task["status"] == Status.RUNNING and (bar := step_progress(task, now)):
            return ["–", label(task), bar]
    return []

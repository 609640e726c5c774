"""The ways in which `dts retry` runs a workflow again."""

from collections.abc import Sequence

from common.domain.errors import InvalidWorkflow
from common.domain.status import Answer
from common.features.stage5.jobs.approval_reports import why_retry_waits
from common.features.workflows.steps import listed_tasks, state_of
from dts_client import http
from dts_client.resources import item_path
from dts_client.workflows import PATH
from dts_tools.cli.approval_notes import ApprovalNotes
from dts_tools.cli.connection import TaskConnection
from dts_tools.cli.revision_notes import old_code_notes, progress_notes, retry_warnings, revision_notes
from dts_tools.cli.steps import no_workflow, read_steps
from dts_tools.cli.task_actions import BY, Outcome
from dts_tools.output.console import print_note


def retry_failed(
    connection: TaskConnection, workflow_id: str, *, new_files: bool = False, followers: bool = True
) -> Outcome:
    """Run again what failed or was cancelled."""
    notes = revision_notes(connection, workflow_id=workflow_id)
    notes += [] if new_files else old_code_notes(connection, workflow_id=workflow_id)
    notes += progress_notes(connection, workflow_id=workflow_id)
    answer = connection.tasks.retry_workflow(workflow_id, BY, followers=followers)
    if answer is Answer.NOT_FOUND:
        raise no_workflow(workflow_id)
    if answer.done:
        for note in (*notes, *retry_warnings(connection, workflow_id=workflow_id)):
            print_note(note)
        ApprovalNotes(connection).of_retry(workflow_id)
        text = f"{workflow_id} runs again{', with the new files' if new_files else ''}."
    elif answer is Answer.TERMINAL:
        text = f"{workflow_id} succeeded; `dts retry --all {workflow_id}` submits it again"
    else:
        why = why_retry_waits(connection.tasks.workflow(workflow_id)) or (
            f"no task of {workflow_id} has failed so far, or a task that needs a failed one is ready or running, "
            "or waits for an approval. Try again when it has ended"
        )
        text = f"nothing was retried: {why}: `dts get {workflow_id}`"
    return Outcome.of_workflow(workflow_id, answer, text)


def retry_with_files(connection: TaskConnection, workflow_id: str, include: Sequence[str]) -> Outcome:
    """Give new files to the steps that have failed or wait, and retry the failed ones."""
    from dts_tools.cli.new_files import NewFiles

    found = read_steps(connection, workflow_id)
    if found.get("job"):
        text = "nothing was changed: a run of a job keeps its files. Apply the job, and start a new run"
        return Outcome.of_workflow(workflow_id, Answer.CONFLICT, text)
    # One task passes them on to all others that have the same files.
    order = ("failed", "cancelled", "waiting", "running", "skipped", "succeeded")
    task_id = min(listed_tasks(found["steps"]), key=lambda task: order.index(state_of(task)))["taskId"]
    files = NewFiles(connection, include)
    if answer := files.give_to(task_id):
        return Outcome.of_workflow(workflow_id, answer, f"{task_id} {files.reasons.get(task_id, 'was not found')}")
    return retry_failed(connection, workflow_id, new_files=True)


def repeat(connection: TaskConnection, workflow_id: str, *, followers: bool = True) -> Outcome:
    """Submit the workflow again. The outcome has the new id."""
    new_id = connection.tasks.repeat_workflow(workflow_id, BY, followers=followers)
    if not new_id:
        raise no_workflow(workflow_id)
    return Outcome.of_workflow(new_id, Answer.OK, "")


def retry_on_machine(connection: TaskConnection, workflow_id: str, machine: str) -> Outcome:
    """Run the steps with onEach on a machine that the run has left out."""
    notes = revision_notes(connection, workflow_id=workflow_id)
    try:
        added = connection.http.ask("POST", f"{item_path(PATH, workflow_id)}/machines", {"machine": machine})
    except (InvalidWorkflow, http.Refused) as error:
        if isinstance(error, http.Refused) and error.code != "INVALID_WORKFLOW":
            raise
        return Outcome.of_workflow(workflow_id, Answer.CONFLICT, str(error))
    for note in (*notes, *(f"Warning: {warning}." for warning in added["warnings"])):
        print_note(note)
    ApprovalNotes(connection).of_retry(workflow_id)
    answer, done = (
        (Answer.SAME, "was added to this run before") if added["existed"] else (Answer.OK, "is added to the run")
    )
    return Outcome.of_workflow(workflow_id, answer, f"{machine} {done}. See `dts get {workflow_id}`.")

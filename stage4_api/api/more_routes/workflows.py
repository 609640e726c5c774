"""Workflows: submit them, look at them, cancel them, and run them again.

A workflow is a set of tasks that depend on each other. A step is one of its entries: a single task, or a fan-out of
many similar ones. `retry_once` repeats a call whose reply was lost. An answer of the store is `done` if the change is
stored, now (OK) or by an earlier call (SAME).
"""

from common.domain.errors import Unanswered, Unavailable
from common.domain.status import Answer, Status
from common.features.admission.checks import as_warnings
from common.features.operations.declarations import Document
from common.features.stage5.jobs.approval_reports import why_retry_waits
from common.features.workflows.answers import WorkflowDocument
from common.features.workflows.mistakes import mistakes_of_workflow
from common.features.workflows.step_spec import MAX_TASKS
from common.features.workflows.workflow import LARGEST, Workflow
from common.service.store_service import StoreService
from common.text.phrases import phrase
from dts_client.status import Submitted
from dts_client.workflows import last_to_end
from stage4_api.api.handling.idempotency import IDEMPOTENCY_KEY, workflow_id_for_key
from stage4_api.api.handling.long_polling import preferred_wait
from stage4_api.api.handling.operation_routes import page_of, plain_route, route_for
from stage4_api.api.handling.problems import (
    ID_TAKEN,
    INVALID_BODY,
    INVALID_TASK,
    INVALID_WORKFLOW,
    NOT_FINAL,
    NOT_FOUND,
    QUEUE_FULL,
    REFUSED,
    SUCCEEDED,
    UNANSWERED,
    Problem,
)
from stage4_api.api.handling.requests import json_body
from stage4_api.api.handling.retry_notes import RetryNotes, with_done_by
from stage4_api.api.handling.routes import Body, Context, Reply, Request, ResponseSpec, retry_once
from stage4_api.api.more_routes import workflow_models as models


def submit_workflow(context: Context, request: Request) -> Reply:
    """Submit a workflow. All its tasks are stored when this is answered, or none. To repeat the request safely, choose
    a workflowId: the same workflow is then answered with 200.
    """
    workflow: Workflow = request.body
    chosen_id = workflow.workflow_id or workflow_id_for_key(context, request)
    workflow_id = chosen_id or context.ids.new()
    try:
        submitted = retry_once(lambda: context.service.submit_workflow(workflow_id, workflow, request.actor))
    except Unanswered as error:
        raise _unanswered(error, workflow_id) from error
    if not submitted.answer.done:
        raise _refusal(submitted, workflow, workflow_id)
    # With an id that this request has generated, SAME only means that `retry_once` has repeated our own call.
    is_new = submitted.answer is Answer.OK or not chosen_id
    document: Document = {"workflowId": workflow_id, "status": Status.PENDING}
    # Usually that is the whole answer. But a workflow that existed may have another status by now. And for steps with
    # `onEach`, which run once on each of several agents, the answer describes those agents in its field `each`.
    if not is_new or any(task.on_each for task in workflow.tasks.values()):
        try:
            summary = _read_summary(context, workflow_id)
        except Unavailable as error:
            # The workflow is stored, so the answer must not be "nothing was done".
            raise _unanswered(error, workflow_id) from error
        document |= {name: summary[name] for name in ("status", "each") if name in summary}
    if not is_new:
        document["existed"] = True
    if warnings := as_warnings(mistakes_of_workflow(workflow, context.inherited)):
        document["warnings"] = warnings
    http_status = 201 if is_new else 200
    return Reply(document, http_status, {"Location": f"/api/v1/workflows/{workflow_id}"})


def _refusal(submitted: Submitted, workflow: Workflow, workflow_id: str) -> Problem:
    """Return the error for a workflow that the store has refused."""
    if submitted.answer is not Answer.CONFLICT:
        return REFUSED["submit", submitted.answer].problem(submitted.reason)
    # An id is taken, and `task_id` says which: that of the workflow, or that of one of its tasks.
    kind = "workflow" if submitted.task_id == workflow_id else "task"
    advice = "" if workflow.workflow_id else "; use a new Idempotency-Key"
    return Problem(ID_TAKEN, f"there is a {kind} {submitted.task_id!r} with another definition{advice}")


def get_workflow(context: Context, request: Request) -> Reply:
    """Get a workflow: its status, and the state of each of its tasks. With `Prefer: wait=N` the answer waits up to N
    seconds until the workflow has ended. With `Prefer: return=minimal`, `tasks` is empty while the workflow runs, and
    also if it has more than 1,000 tasks.
    """
    workflow_id = request.path["workflowId"]
    seconds = preferred_wait(request)
    headers = {}
    if seconds:
        headers["Preference-Applied"] = f"wait={seconds}"
    wants_minimal = "return=minimal" in request.headers.get("Prefer", "")
    if not wants_minimal:
        workflow = wait_for_workflow(context, workflow_id, seconds)
        # `with_done_by` adds a note to a failed workflow if another run of its job has done the same work.
        return Reply(with_done_by(context, workflow), headers=headers)
    workflow = wait_for_steps(context, workflow_id, seconds)
    if Status(workflow["status"]).final and not _is_large(workflow):
        return Reply(_read_with_tasks(context, workflow_id), headers=headers)
    return Reply(_without_tasks(workflow), headers=headers)


def get_workflow_steps(context: Context, request: Request) -> Reply:
    """Get a workflow by steps. A fan-out (`onEach`, `shards`, `forEach`) is one step with counts and a page of its
    tasks, so the answer stays small.
    """
    return Reply(with_done_by(context, read_steps(context, request.path["workflowId"], request.query)))


def read_steps(context: Context, workflow_id: str, wanted: models.StepListing, task: str = "") -> WorkflowDocument:
    """Return the workflow with its steps.

    A fan-out lists its tasks in pages, by default the first. `wanted` can choose another page of one step. Or `task`
    names a task, like "install.70", to get the page with that task. Raises Problem if the workflow or the wanted step
    does not exist.
    """
    step_or_task = task or wanted.step
    with_values = wanted.values == "true"
    found = context.service.workflow_steps(workflow_id, step_or_task, wanted.page, wanted.since, with_values)
    if found is None:
        raise _workflow_not_found(workflow_id)
    if wanted.step and all(step["name"] != wanted.step for step in found["steps"]):
        raise Problem(NOT_FOUND, phrase("page.no-step", "this workflow has no step {}", repr(wanted.step)))
    return found


def wait_for_workflow(context: Context, workflow_id: str, seconds: float) -> WorkflowDocument:
    """Wait up to `seconds` until the workflow has ended, and return it. Raises Problem if it does not exist."""
    if seconds:
        wait_for_steps(context, workflow_id, seconds)
    return _read_with_tasks(context, workflow_id)


def wait_for_steps(context: Context, workflow_id: str, seconds: float) -> WorkflowDocument:
    """Like `wait_for_workflow`, but return the workflow with its steps instead of all its tasks."""
    deadline = context.clock.monotonic() + seconds
    while True:
        workflow = read_steps(context, workflow_id, models.StepListing())
        # The workflow can't end before this task does. The id is '' if all tasks have ended.
        awaited_task_id = last_to_end(workflow["steps"])
        if not awaited_task_id:
            return workflow
        could_wait = context.wait_for_end(awaited_task_id, deadline)
        if not could_wait:
            return workflow


def cancel_workflow(context: Context, request: Request) -> Reply:
    """Cancel a workflow: its waiting tasks at once, running ones through their agents. Tasks with `when: always` still
    run; cancelling again ends those too. In the answer, `tasks` is empty if there are more than 1,000.
    """
    workflow_id = request.path["workflowId"]
    always = request.query.always  # whether to cancel the tasks with `when: always` too: "true", "false" or None
    if always is None:
        # By default, they are cancelled only if the workflow was cancelled before. The store can't decide that: if
        # `retry_once` repeats the call below, it would look like the user's second cancel.
        cancel_all = _read_summary(context, workflow_id)["cancelled"]
    else:
        cancel_all = always == "true"
    # The tasks whose `when` has this value are not cancelled.
    spared = "" if cancel_all else "always"
    answer = retry_once(lambda: context.service.cancel_workflow(workflow_id, request.actor, spared))
    if answer is Answer.NOT_FOUND:
        raise _workflow_not_found(workflow_id)
    document = _read_summary(context, workflow_id)
    if not _is_large(document):
        document = _read_with_tasks(context, workflow_id)
    http_status = 202 if answer is Answer.REQUESTED else 200
    return Reply(document, http_status)


def retry_workflow(context: Context, request: Request) -> Reply:
    """Run again what failed or was cancelled, and what was skipped because of that. For tasks that need these tasks
    with `when: always` or `when: failure`, the condition is checked again. With `all`, submit the same workflow again
    under a new id.
    """
    workflow_id = request.path["workflowId"]
    if request.body.all:
        return _submit_again(context, request)
    retry_notes = RetryNotes(context, [workflow_id], workflows=True)
    # Followers are the runs of other jobs that start when this one ends. The request can leave them out.
    answer = context.service.retry_workflow(workflow_id, request.actor, request.body.followers)
    if not answer.done:
        raise _retry_refusal(context, workflow_id, answer)
    try:
        status = _read_summary(context, workflow_id)["status"]
    except Unavailable:
        # The retry is stored, so the answer must not be "nothing was done".
        status = Status.PENDING
    notes = retry_notes.after_retry([workflow_id])[workflow_id]
    return Reply({"workflowId": workflow_id, "status": status, **notes})


def _retry_refusal(context: Context, workflow_id: str, answer: Answer) -> Problem:
    """Return the error for a retry that the store has refused with this answer."""
    if answer is Answer.NOT_FOUND:
        return _workflow_not_found(workflow_id)
    if answer is Answer.TERMINAL:
        return Problem(SUCCEEDED, "it succeeded; with `all` the same workflow is submitted again under a new id")
    why = why_retry_waits(context.service.workflow(workflow_id))
    if not why:
        why = "none of its tasks has failed or was cancelled so far, or a task that needs one is ready or running"
    return Problem(NOT_FINAL, why)


def _submit_again(context: Context, request: Request) -> Reply:
    """Submit a copy of the workflow under a new id, and answer with that id."""
    workflow_id = request.path["workflowId"]
    # Followers are the runs of other jobs that start when this one ends. The request can leave them out.
    new_id = context.service.repeat_workflow(workflow_id, request.actor, request.body.followers)
    if not new_id:
        raise _workflow_not_found(workflow_id)
    document = {"workflowId": new_id, "status": Status.PENDING}
    return Reply(document, 201, {"Location": f"/api/v1/workflows/{new_id}"})


def _read_summary(context: Context, workflow_id: str) -> WorkflowDocument:
    """Return the workflow without its tasks. Unlike `_read_with_tasks`, this is quick even with 10,000 items."""
    return _without_tasks(read_steps(context, workflow_id, models.StepListing()))


def _without_tasks(workflow: WorkflowDocument) -> WorkflowDocument:
    summary = workflow | {"tasks": []}
    summary.pop("steps", None)
    return summary


def _is_large(workflow: WorkflowDocument) -> bool:
    return bool(sum(workflow["counts"].values()) > MAX_TASKS)


def _read_with_tasks(context: Context, workflow_id: str) -> WorkflowDocument:
    """Return the workflow with all its tasks. Raises Problem if it does not exist."""
    found = context.service.workflow(workflow_id)
    if found is None:
        raise _workflow_not_found(workflow_id)
    return found


def _unanswered(error: Unavailable, workflow_id: str) -> Problem:
    detail = f"{error}. The workflow may exist: submit it again with the workflowId {workflow_id}"
    return Problem(UNANSWERED, detail, workflowId=workflow_id)


def _workflow_not_found(workflow_id: str) -> Problem:
    return Problem(NOT_FOUND, phrase("page.no-workflow", "there is no workflow {}", repr(workflow_id)))


LOCATION = {"Location": "where the workflow is found"}
list_workflows = plain_route(
    StoreService.workflows,
    ResponseSpec("A page of workflows.", models.WorkflowPage),
    page_of("workflows"),
    named="listWorkflows",
    query=models.WorkflowListing,
    problems=(INVALID_TASK,),  # for an invalid cursor
)
ROUTES = [
    route_for(
        StoreService.submit_workflow,
        submit_workflow,
        headers=IDEMPOTENCY_KEY,
        body=Body(Workflow, Workflow.parse, LARGEST),
        answers={
            201: ResponseSpec("All its tasks are stored.", models.WorkflowSubmitted, headers=LOCATION),
            200: ResponseSpec("It was submitted before.", models.WorkflowSubmitted, headers=LOCATION),
        },
        problems=(INVALID_WORKFLOW, ID_TAKEN, QUEUE_FULL, NOT_FOUND),
    ),
    list_workflows,
    route_for(
        StoreService.workflow,
        get_workflow,
        headers={"Prefer": "wait=N: wait up to N seconds (at most 60) for the workflow's end"},
        answers={200: ResponseSpec("The workflow.", models.WorkflowShown)},
        problems=(NOT_FOUND,),
    ),
    route_for(
        StoreService.workflow_steps,
        get_workflow_steps,
        query=models.StepListing,
        answers={200: ResponseSpec("The workflow with its steps.", models.WorkflowSteps)},
        problems=(NOT_FOUND,),
    ),
    route_for(
        StoreService.cancel_workflow,
        cancel_workflow,
        receipt=True,
        query=models.WorkflowCancel,
        answers={
            200: ResponseSpec("It is cancelled, or had ended.", models.WorkflowShown),
            202: ResponseSpec("Some tasks still run; their agents end them.", models.WorkflowShown),
        },
        problems=(NOT_FOUND,),
    ),
    route_for(
        StoreService.retry_workflow,
        retry_workflow,
        body=json_body(models.WorkflowRetry, optional=True),
        answers={
            200: ResponseSpec("Its tasks wait to run again.", models.WorkflowSubmitted),
            201: ResponseSpec("The same workflow is submitted again.", models.WorkflowSubmitted, headers=LOCATION),
        },
        problems=(NOT_FOUND, NOT_FINAL, SUCCEEDED, INVALID_BODY, QUEUE_FULL),
    ),
]

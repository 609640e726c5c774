"""Routes for tasks: the four required ones, and the list. Those for many tasks at once are in more_routes/bulk.py.

    POST   /api/v1/tasks                   submit_task
    GET    /api/v1/tasks/{taskId}          get_task
    DELETE /api/v1/tasks/{taskId}          cancel_task
    POST   /api/v1/tasks/{taskId}/retry    retry_task

`route_for` takes each method and path from the operation's declaration in common/service/task_operations.py.

`submit_task` and `get_task` are `submit` and `get` of tiny/api.py. Each call of `context.service` is an RPC call.

`retry_once` repeats such a call if its reply is lost, and raises Unanswered if that reply is lost too. The store's
answer SAME means that the change was made before.
"""

import logging
from collections.abc import Iterable
from functools import partial
from typing import Any

from common.domain.errors import InvalidTask, Unanswered
from common.domain.status import Answer, Status
from common.domain.task import Submission
from common.domain.task_limits import MAX_CONTENT
from common.features.admission.checks import as_warnings, mistakes_of_task
from common.features.queries.answers import TaskChange, TaskDocument
from common.features.queries.documents import task_document
from common.process.logs import log_by_outcome
from common.service.store_service import StoreService
from stage4_api.api.handling import models, requests
from stage4_api.api.handling.idempotency import IDEMPOTENCY_KEY, idempotency_key
from stage4_api.api.handling.long_polling import preferred_wait, wait_for_task
from stage4_api.api.handling.operation_routes import route_for
from stage4_api.api.handling.problems import (
    ALREADY_FINAL,
    BAD_QUERY,
    CORRUPT_TASK,
    ID_TAKEN,
    INVALID_BODY,
    INVALID_TASK,
    NOT_FINAL,
    NOT_FOUND,
    QUEUE_FULL,
    REFUSED,
    SUCCEEDED,
    UNANSWERED,
    Problem,
    task_not_found,
)
from stage4_api.api.handling.retry_notes import RetryNotes, with_done_by
from stage4_api.api.handling.routes import Body, Context, Reply, Request, ResponseSpec, retry_once

log = logging.getLogger("dts.api.tasks")

LOCATION = {"Location": "the address of the task"}


def submit_task(context: Context, request: Request) -> Reply:
    """Submit a task. When this is answered, the task is stored and will run. To repeat the request safely after a lost
    answer, send a requestId or taskId of your own: then the same task is returned, with 200.
    """
    submission = with_task_id(with_idempotency_key(request.body, idempotency_key(request)), context)
    task_id = str(submission.task_id)
    try:
        (submitted,) = retry_once(lambda: context.service.submit_all([submission], request.actor))
    except Unanswered as error:
        raise _unanswered(error, submission, request) from error
    log_outcomes("submitted", request, [(submitted.answer, submitted.task_id)])
    if submitted.answer not in (Answer.OK, Answer.SAME):
        raise REFUSED["submit", submitted.answer].problem(submitted.reason, taskId=submitted.task_id)
    # SAME can also mean that `retry_once` has repeated our own call. If the stored task has the id that this request
    # has generated, no earlier request can have created it, so it is new to the client.
    has_generated_id = request.body.task_id is None and submitted.task_id == task_id
    if submitted.answer is Answer.OK or has_generated_id:
        http_status = 201
        status = Status.PENDING
    else:
        http_status = 200
        status = context.progress(submitted.task_id).status
    document: dict[str, Any] = {"taskId": submitted.task_id, "status": status}
    if status is Status.PENDING:
        mistakes = mistakes_of_task(submission, around=context.inherited)
        document |= context.warning_fields(submission, as_warnings(mistakes))
    return Reply(document, http_status, {"Location": f"/api/v1/tasks/{submitted.task_id}"})


def get_task(context: Context, request: Request) -> Reply:
    """Get a task: its fields, status and result. With `Prefer: wait=N` the answer waits up to N seconds until the task
    has ended or, with If-None-Match, until it has changed.
    """
    read_current = partial(read_task, context, request.path["taskId"], log_bytes=request.query.logs)
    task = read_current()
    seconds = preferred_wait(request)
    # `with_done_by` adds a note to a failed task if another run of its job has done the same work.
    if not seconds:
        return Reply(with_done_by(context, task))
    task = wait_for_task(context, request, task, seconds, read_current)
    return Reply(with_done_by(context, task), headers={"Preference-Applied": f"wait={seconds}"})


def cancel_task(context: Context, request: Request) -> Reply:
    """Cancel a task. A waiting task is cancelled at once (200); a running one is stopped by its agent soon (202)."""
    task_id = request.path["taskId"]
    (answer,) = retry_once(lambda: context.service.cancel([task_id], request.actor))
    log_outcomes("cancelled", request, [(answer, task_id)])
    status, document = cancel_response(context, task_id, answer)
    return Reply(document, status)


def retry_task(context: Context, request: Request) -> Reply:
    """Run a FAILED or CANCELLED task again, with all its retries."""
    task_id = request.path["taskId"]
    retry_notes = RetryNotes(context, [task_id])
    # Followers are the jobs that start when this task ends. The request can leave them out.
    (answer,) = context.service.retry([task_id], request.actor, request.body.followers)
    log_outcomes("retried", request, [(answer, task_id)])
    # The notes are extra fields for the reply. Among them, `warning` says what keeps the task from starting.
    notes = retry_notes.after_retry([task_id])[task_id]
    if answer is Answer.STALE_STATE and "warning" in notes:
        raise REFUSED["retry", answer].problem(f"it has not ended yet; {notes['warning']}", taskId=task_id)
    return Reply({**retry_response(task_id, answer), **notes})


def list_tasks(context: Context, request: Request) -> Reply:
    """List tasks. `cursor` is the nextCursor of the previous page. New tasks don't cause others to be left out."""
    listing: requests.Listing = request.query
    try:
        page = context.service.find(listing.query(), listing.limit, listing.cursor)
    except InvalidTask as error:
        raise Problem(BAD_QUERY, str(error), parameter="cursor") from error
    return Reply({"tasks": [task_document(task) for task in page.tasks], "nextCursor": page.next_cursor or None})


def with_idempotency_key(submission: Submission, key: str) -> Submission:
    """Return the submission with an Idempotency-Key as its requestId, unless it has an id of its own."""
    # The submission's own id takes priority, because some clients send a new key with each retry.
    if not key or submission.request_id or submission.task_id:
        return submission
    return submission.model_copy(update={"request_id": key})


def with_task_id(submission: Submission, context: Context) -> Submission:
    """Return the submission with an id, so that sending it again after a lost reply creates no second task."""
    if submission.task_id:
        return submission
    return submission.model_copy(update={"task_id": context.ids.new()})


def _unanswered(error: Unanswered, submission: Submission, request: Request) -> Problem:
    """Return the problem for a submission whose reply was lost. It says how to repeat the request safely."""
    task_id = str(submission.task_id)
    if submission.request_id:
        field = "requestId" if request.body.request_id else "Idempotency-Key"
        # An earlier request with this requestId may have created the task, under another id.
        advice = f", as {task_id} or under an earlier id: submit it again with the same {field}"
    else:
        advice = f": submit it again with the taskId {task_id}"
    return Problem(UNANSWERED, f"{error}. The task may exist{advice}", taskId=task_id)


def cancel_response(context: Context, task_id: str, answer: Answer) -> tuple[int, TaskChange]:
    """Turn the store's answer to a cancel into an HTTP status and a document. Raises Problem.

    OK means that the task was cancelled at once (200). REQUESTED means that an agent still has to stop it (202). After
    SAME, the task's current status says which of the two applies.
    """
    if answer is Answer.NOT_FOUND:
        raise task_not_found(task_id)
    if answer is Answer.TERMINAL:
        raise REFUSED["cancel", answer].problem(taskId=task_id)
    if answer is Answer.OK:
        status = Status.CANCELLED
    else:
        status = context.progress(task_id).status
    # A task that has ended by itself can get REQUESTED too: then the tasks that it has submitted are being cancelled.
    has_ended_by_itself = status in (Status.SUCCESS, Status.FAILED)
    if answer is Answer.REQUESTED and not has_ended_by_itself:
        # Report the status at the time of the cancel, even if a fast agent has stopped the task since.
        status = Status.RUNNING
    if status is Status.CANCELLED:
        return 200, {"taskId": task_id, "status": status, "cancelRequested": False}
    return 202, {"taskId": task_id, "status": status, "cancelRequested": True}


def retry_response(task_id: str, answer: Answer) -> TaskChange:
    """Return the document for the answer to a retry. Raises Problem."""
    if answer is Answer.NOT_FOUND:
        raise task_not_found(task_id)
    if not answer.done:
        raise REFUSED["retry", answer].problem(taskId=task_id)
    return {"taskId": task_id, "status": Status.PENDING}


def log_outcomes(action: str, request: Request, answers: Iterable[tuple[Answer, str]]) -> None:
    """Log who changed which tasks. `answers` are pairs of answer and task id."""
    # The attempt is given as 0, because these changes concern the whole task.
    log_by_outcome(log, f"{action} by {request.actor}", [(answer, task_id, 0) for answer, task_id in answers])


def read_task(context: Context, task_id: str, log_bytes: int = 0, *, known: TaskDocument | None = None) -> TaskDocument:
    """Return the task's JSON document, with links to its output and the last `log_bytes` bytes of it.

    `known` is the document, if the caller has it already. Raises Problem if the task does not exist.
    """
    task = known or context.service.document(task_id)
    if task is None:
        raise task_not_found(task_id)
    href = f"/api/v1/tasks/{task_id}/log"
    logs: dict[str, Any] = {"href": href, "stream": f"{href}/stream", "attempt": task["attempt"]}
    logs |= {"text": None, "offset": None, "nextOffset": None}
    if log_bytes and task["attempt"]:
        logs |= _read_end_of_log(context, task_id, task["attempt"], log_bytes)
    # People read this JSON, so the most important fields come first. `task` supplies their values.
    first_fields: Any = dict.fromkeys(("taskId", "status", "result", "error"))
    return {**first_fields, "logs": logs, **task}


def _read_end_of_log(context: Context, task_id: str, attempt: int, max_bytes: int) -> dict[str, Any]:
    """Return the JSON fields with the last `max_bytes` bytes of an attempt's output."""
    # A negative offset counts from the end of the stored log.
    page = context.service.read_log(task_id, attempt, -max_bytes, max_bytes)
    fields: dict[str, Any] = {"text": page.text, "offset": page.offset, "nextOffset": page.next_offset}
    if page.tail and page.tail > page.next_offset:
        # The running attempt has printed more than the stored log holds. Its newest bytes are read separately.
        position = max(page.next_offset, page.tail - max_bytes)
        newest = context.service.read_tail(task_id, attempt, position, max_bytes)
        fields["newest"] = newest.read_as().text
    return fields


ROUTES = [
    route_for(
        StoreService.submit_all,
        submit_task,
        headers=IDEMPOTENCY_KEY,
        body=Body(Submission, Submission.parse, 2 * MAX_CONTENT),
        answers={
            201: ResponseSpec("The task is stored and will run.", models.Submitted, headers=LOCATION),
            200: ResponseSpec("The task was submitted before, with the same body.", models.Submitted, headers=LOCATION),
        },
        problems=(INVALID_TASK, ID_TAKEN, QUEUE_FULL, NOT_FOUND),
    ),
    route_for(
        StoreService.find,
        list_tasks,
        query=requests.Listing,
        answers={200: ResponseSpec("A page of tasks.", models.Page)},
        problems=(CORRUPT_TASK,),
    ),
    route_for(
        StoreService.document,
        get_task,
        query=requests.ReadTask,
        headers={"Prefer": "wait=N: wait up to N seconds (at most 60) for a change"},
        answers={200: ResponseSpec("The task.", models.Task)},
        problems=(NOT_FOUND, CORRUPT_TASK),
    ),
    route_for(
        StoreService.cancel,
        cancel_task,
        answers={
            200: ResponseSpec("The task is cancelled.", models.Cancelled),
            202: ResponseSpec("The task is running; its agent will stop it.", models.Cancelled),
        },
        problems=(NOT_FOUND, ALREADY_FINAL),
    ),
    route_for(
        StoreService.retry,
        retry_task,
        body=requests.json_body(requests.TaskRetry, optional=True),
        answers={200: ResponseSpec("The task waits to run again.", models.Submitted)},
        problems=(NOT_FOUND, NOT_FINAL, SUCCEEDED, INVALID_BODY),
    ),
]

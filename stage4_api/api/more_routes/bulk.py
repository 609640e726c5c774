"""Routes that submit, cancel or retry many tasks in one request. Each task gets its own answer.

An item is one task of a batch: a Submission if it is valid, and otherwise the Problem that says why not. `retry_once`
repeats a call whose reply was lost. The store's answer SAME means that the change was made before.
"""

from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any, cast

from common.domain.errors import DtsError, InvalidTask, Unanswered
from common.domain.status import Answer
from common.domain.task import Submission
from common.domain.tracing import acting_as
from common.features.admission.checks import as_warnings, mistakes_of_task
from common.features.admission.mistake import Mistake
from common.features.admission.refusal import refused
from common.features.operations.declarations import role_of
from common.features.queries.answers import BulkResult
from common.service.store_service import StoreService
from dts_client.api import WITH_TASK
from dts_client.status import Submitted
from stage4_api.api.handling import models, requests
from stage4_api.api.handling.idempotency import IDEMPOTENCY_KEY, idempotency_key
from stage4_api.api.handling.problems import (
    INVALID_BODY,
    INVALID_TASK,
    REFUSED,
    UNANSWERED,
    Problem,
    document,
    problem_from_error,
    task_not_found,
)
from stage4_api.api.handling.read_back import collect_submitted_documents
from stage4_api.api.handling.requests import json_body
from stage4_api.api.handling.retry_notes import RetryNotes
from stage4_api.api.handling.routes import Body, Context, Handler, Reply, Request, ResponseSpec, Route, retry_once
from stage4_api.api.tasks import log_outcomes, read_task, retry_response, with_idempotency_key, with_task_id


def submit_batch(context: Context, request: Request) -> Reply:
    """Submit up to 1,000 tasks. `results` has one entry for each, with the status that a single request would get."""
    items = [
        _parse_item(text, context, _item_idempotency_key(request, position))
        for position, text in enumerate(request.body.tasks)
    ]
    findings = [_findings_of_item(item, context) for item in items]
    for position, found in enumerate(findings):
        if found and refused(found):
            items[position] = _submit_alone(context, request, items[position])
    warnings = [as_warnings(found) for found in findings]
    with collect_submitted_documents(enabled=_wants_task_in_reply(request)) as documents:
        submitted = _submit_valid(context, request, items)
    log_outcomes("submitted", request, [(outcome.answer, outcome.task_id) for outcome in submitted])
    results = _results_in_order(context, items, submitted, warnings)
    # A client that submits one task can ask for that task's document in the reply, which saves it a request.
    is_single_success = len(results) == 1 and not results[0]["problem"]
    if is_single_success and _wants_task_in_reply(request):
        task_id = submitted[0].task_id
        # The task is stored, so a failed read must not fail the request.
        with suppress(DtsError, Problem):
            results[0]["task"] = read_task(context, task_id, known=documents.get(task_id))
    return Reply({"results": results, "nextCursor": None})


def cancel_tasks(context: Context, request: Request) -> Reply:
    """Cancel many tasks, by their ids or by a filter. 200: cancelled; 202: its agent stops it; 409: it had ended."""

    def cancel(ids: Sequence[str]) -> Sequence[Answer]:
        answers = retry_once(lambda: context.service.cancel(ids, request.actor))
        log_outcomes("cancelled", request, zip(answers, ids, strict=True))
        still_running = _cancelled_but_running(context, ids, answers)
        # If a task was cancelled before and still runs, answer REQUESTED again, as for the first cancel.
        corrected = list(answers)
        for position, task_id in enumerate(ids):
            if task_id in still_running:
                corrected[position] = Answer.REQUESTED
        return corrected

    return _apply_to_chosen(context, request, cancel, _cancel_result)


def retry_tasks(context: Context, request: Request) -> Reply:
    """Run many tasks again, by their ids or by a filter. 200: it waits to run again; 409: refused; 429: no room."""
    # `_apply_to_chosen` calls `retry` once with all ids, and then `result` for each task. `retry` leaves three things
    # for `result`:
    ended = set[str]()  # the tasks whose retry was refused although they have ended
    conflicts: dict[str, str] = {}  # why each task was refused whose work another run has done
    notes: dict[str, dict[str, Any]] = {}  # the fields `warning` and `warnings` of each retried task, by its id

    def retry(ids: Sequence[str]) -> Sequence[Answer]:
        retry_notes = RetryNotes(context, ids)
        answers = _retry_in_store(context, request, ids)
        log_outcomes("retried", request, zip(answers, ids, strict=True))
        notes.update(retry_notes.after_retry(_ids_with_answer(ids, answers, Answer.OK)))
        for task_id in _ids_with_answer(ids, answers, Answer.CONFLICT):
            conflicts[task_id] = retry_notes.why_refused(task_id)
        # STALE_STATE usually means that the task has not ended. If it has, `result` gives another reason.
        refused = _ids_with_answer(ids, answers, Answer.STALE_STATE)
        ended.update(_find_ended(context, refused))
        return answers

    def result(task_id: str, answer: Answer) -> BulkResult:
        if answer is Answer.STALE_STATE and task_id in ended:
            why = "it has ended, but a task that needs it has not, or it can't run again; retry it alone to see which"
            return _failed(REFUSED["retry", answer].problem(why), task_id)
        if why := conflicts.get(task_id, ""):
            return _failed(REFUSED["retry", answer].problem(why), task_id)
        return _retry_result(task_id, answer) | cast(BulkResult, notes.get(task_id, {}))

    return _apply_to_chosen(context, request, retry, result)


def _retry_in_store(context: Context, request: Request, ids: Sequence[str]) -> list[Answer]:
    """Retry these tasks with the rights that the request gives its caller. Returns the store's answer for each."""
    # If an admin retries a run of a job's old revision, it gets the job's secrets (docs/security.md). That must be
    # deliberate, so the caller counts as an admin only with `taskIds`, and not with a filter that matches one task.
    names_tasks = "task_ids" in request.body.model_fields_set
    sent_ids = ids
    is_alone_on_later_page = len(ids) == 1 and request.body.cursor
    if is_alone_on_later_page:
        # The store lets the retry of a single task exceed the limit of waiting tasks. But this task is one of many that
        # a filter has matched. Send its id twice, so that the limit applies; the second answer is dropped below.
        sent_ids = [*ids, *ids]
    with acting_as(admin=request.admin and names_tasks):
        answers = context.service.retry(sent_ids, request.actor, request.body.followers)
    return answers[: len(ids)]


def _find_ended(context: Context, ids: Sequence[str]) -> set[str]:
    """Return the ids of those tasks that have ended; none if they can't be read."""
    if not ids:
        return set()
    # The request's changes are stored already, so a failed read must not fail the request.
    with suppress(DtsError):
        found = zip(ids, context.service.progress(ids), strict=True)
        return {task_id for task_id, progress in found if progress and progress.status.final}
    return set()


def _submit_valid(context: Context, request: Request, items: Sequence[Submission | Problem]) -> list[Submitted]:
    """Submit the valid items of a batch, and return the outcome of each. Raises Problem if the RPC reply is lost."""
    valid = [item for item in items if isinstance(item, Submission)]
    if not valid:
        return []
    try:
        return retry_once(lambda: context.service.submit_all(valid, request.actor))
    except Unanswered as error:
        task_ids = [item.task_id if isinstance(item, Submission) else None for item in items]
        detail = f"{error}. The tasks may exist: submit them again with the same requestIds and these taskIds, in order"
        if idempotency_key(request):
            detail = f"{error}. The tasks may exist: send the same request again, with the same Idempotency-Key"
        raise Problem(UNANSWERED, detail, taskIds=task_ids) from error


def _cancelled_but_running(context: Context, ids: Sequence[str], answers: Sequence[Answer]) -> set[str]:
    """Return the ids of the tasks that were cancelled before this request, and have not ended yet."""
    cancelled_before = _ids_with_answer(ids, answers, Answer.SAME)
    if not cancelled_before:
        return set()
    found = dict(zip(cancelled_before, context.service.progress(cancelled_before), strict=True))
    return {task_id for task_id, progress in found.items() if progress and not progress.status.final}


def _ids_with_answer(ids: Sequence[str], answers: Sequence[Answer], wanted: Answer) -> list[str]:
    return [task_id for task_id, answer in zip(ids, answers, strict=True) if answer is wanted]


def _apply_to_chosen(
    context: Context,
    request: Request,
    act: Callable[[Sequence[str]], Sequence[Answer]],
    result: Callable[[str, Answer], BulkResult],
) -> Reply:
    """Call `act` with the ids of the tasks that the request selects, and turn each answer into a `result`."""
    ids, cursor = _find_chosen(context, request.body)
    results = []
    if ids:
        answers = act(ids)
        results = [result(task_id, answer) for task_id, answer in zip(ids, answers, strict=True)]
    return Reply({"results": results, "nextCursor": cursor or None})


def _find_chosen(context: Context, chosen: requests.Chosen) -> tuple[Sequence[str], str]:
    """Return the ids of the tasks that a body lists or filters for, and the cursor of the next page, or ''."""
    given = chosen.model_fields_set & {"task_ids", "filter"}
    if len(given) != 1:
        raise Problem(INVALID_BODY, "give either taskIds or filter")
    if "task_ids" in given:
        return chosen.task_ids, ""
    query = chosen.filter.query()
    is_empty_filter = query == requests.Filter().query()
    if is_empty_filter:
        raise Problem(INVALID_BODY, "filter: must not be empty: that would mean all tasks")
    try:
        page = context.service.find(query, chosen.limit, chosen.cursor)
    except InvalidTask as error:
        raise Problem(INVALID_BODY, str(error)) from error
    return [task.task_id for task in page.tasks], page.next_cursor


def _wants_task_in_reply(request: Request) -> bool:
    """Return whether the header Prefer asks for the submitted task's document in the response."""
    preferences = request.headers.get("Prefer", "").split(",")
    return WITH_TASK in map(str.strip, preferences)


def _item_idempotency_key(request: Request, position: int) -> str:
    """Return the key for one task of a batch: the request's Idempotency-Key and its position; '' without a key."""
    key = idempotency_key(request)
    return f"{key}#{position}" if key else ""


def _parse_item(item: str, context: Context, key: str) -> Submission | Problem:
    """Parse one task of a batch and give it an id. If it is invalid, return the Problem instead of raising it."""
    try:
        return with_task_id(with_idempotency_key(Submission.parse(item), key), context)
    except InvalidTask as error:
        return problem_from_error(error)


def _submit_alone(context: Context, request: Request, item: Submission | Problem) -> Submission | Problem:
    """Return the server's refusal of a task that has a mistake, or the item if it is stored already.

    The task-manager refuses a whole batch because of one such task, unless that task is stored already. Only the
    task-manager knows which case it is, so the task is first submitted alone. That never creates a task: it is either
    refused, or recognized as a repeat.
    """
    if isinstance(item, Submission):
        try:
            retry_once(lambda: context.service.submit_all([item], request.actor))
        except InvalidTask as error:
            return problem_from_error(error)
    return item


def _findings_of_item(item: Submission | Problem, context: Context) -> list[Mistake]:
    """Return the mistakes and the advice for one task of a batch; none if the task is invalid."""
    if isinstance(item, Problem):
        return []
    # A task can inherit variables from the task that submits it. `around` marks those as defined.
    return list(mistakes_of_task(item, around=context.inherited))


def _results_in_order(
    context: Context,
    items: Sequence[Submission | Problem],
    submitted: Sequence[Submitted],
    warnings: Sequence[Sequence[str]],
) -> list[BulkResult]:
    """Return one result for each item of a batch. `submitted` has outcomes only for the valid items."""
    outcomes = iter(submitted)
    results = []
    for item, item_warnings in zip(items, warnings, strict=True):
        if isinstance(item, Problem):
            results.append(_failed(item, None))
        else:
            results.append(_submit_result(context, item, next(outcomes), item_warnings))
    return results


def _submit_result(context: Context, task: Submission, outcome: Submitted, warnings: Sequence[str]) -> BulkResult:
    """Return a batch's entry for one task: 201 if it is new, 200 if it was submitted before, or its refusal."""
    if outcome.answer is Answer.OK:
        return _succeeded(201, outcome.task_id) | cast(BulkResult, context.warning_fields(task, warnings))
    if outcome.answer is Answer.SAME:
        return _succeeded(200, outcome.task_id)
    problem = REFUSED["submit", outcome.answer].problem(outcome.reason)
    return _failed(problem, outcome.task_id)


def _cancel_result(task_id: str, answer: Answer) -> BulkResult:
    """Return a batch's entry for one cancel: 200 if it is done, 202 if an agent must stop the task, or an error."""
    if answer is Answer.NOT_FOUND:
        return _failed(task_not_found(task_id), task_id)
    if answer is Answer.TERMINAL:
        return _failed(REFUSED["cancel", answer].problem(), task_id)
    if answer is Answer.REQUESTED:
        return _succeeded(202, task_id)
    return _succeeded(200, task_id)


def _retry_result(task_id: str, answer: Answer) -> BulkResult:
    """Return the result for one task. `retry_response` is called only for the Problem that it may raise."""
    try:
        retry_response(task_id, answer)
    except Problem as problem:
        return _failed(problem, task_id)
    return _succeeded(200, task_id)


def _succeeded(status: int, task_id: str) -> BulkResult:
    """Return a bulk response's entry for a task whose request has succeeded with this HTTP status."""
    return {"status": status, "taskId": task_id, "problem": None}


def _failed(problem: Problem, task_id: str | None) -> BulkResult:
    return {"status": problem.kind.status, "taskId": task_id, "problem": document(problem, "")}


def _bulk_route(verb: str, method: Callable[..., Any], handler: Handler, body: Body, **headers: str) -> Route:
    """Return the route POST /api/v1/tasks:<verb>, which needs the same role as the service's `method`.

    `headers` describes the request headers that the route uses, for the OpenAPI document.
    """
    return Route(
        method="POST",
        path=f"/api/v1/tasks:{verb}",
        role=role_of(method),
        handler=handler,
        body=body,
        headers=headers,
        answers={200: ResponseSpec("The result for each task.", models.Results)},
        problems=(INVALID_BODY, INVALID_TASK),
    )


ROUTES = [
    _bulk_route(
        "batch",
        StoreService.submit_all,
        submit_batch,
        Body(requests.Batch, requests.Batch.parse, None),
        Prefer=f"{WITH_TASK}: if the batch has only one task, its result includes `task`, unless that can't be read",
        **IDEMPOTENCY_KEY,
    ),
    _bulk_route("cancel", StoreService.cancel, cancel_tasks, json_body(requests.Chosen)),
    _bulk_route("retry", StoreService.retry, retry_tasks, json_body(requests.ChosenRetry)),
]

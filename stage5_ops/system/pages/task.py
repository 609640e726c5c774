"""The addresses of a task: its page, its output, cancel and retry."""

from flask import Response, request

from common.domain.responses import LogPage
from common.domain.status import Answer
from common.features.operations.declarations import role_of
from common.service.store_service import StoreService
from stage4_api.api.handling import requests
from stage4_api.api.handling.problems import task_not_found
from stage4_api.api.handling.requests import parse_path, parse_query
from stage4_api.api.handling.routes import Request, retry_once
from stage4_api.api.more_routes import output
from stage5_ops.automation.jobs.console.questions import operator_may_insist, wants_followers
from stage5_ops.automation.repairs.closing_pages import after_cancel
from stage5_ops.automation.reruns.retry_question import question_before_retry
from stage5_ops.base.runs import RunRef
from stage5_ops.console.page_request import FlashMessage, PageRequest, PageRoute
from stage5_ops.system.pages.output_pieces import PIECE, as_piece, stored_events
from stage5_ops.system.pages.run import show_task as show

LOST_RACE = {"cancel.TERMINAL", "cancel.SAME", "retry.SAME", "retry.STALE_STATE", "retry.TERMINAL"}
"""The texts for requests that changed nothing, because the status had already changed."""


def cancel(visit: PageRequest) -> Response:
    """Cancel the task. If it is already cancelled or ended, the page says so."""
    task_id = _id(visit)
    (answer,) = retry_once(lambda: visit.context.service.cancel([task_id], visit.by))
    # With a note, also close the day of a run that has failed just before the cancel.
    if answer in (Answer.OK, Answer.REQUESTED, Answer.SAME) or request.form.get("note"):
        visit.next_messages += after_cancel(visit, task_id)
    task = visit.context.service.get(task_id) if answer is Answer.REQUESTED else None
    if task and task.unreachable_since:
        return visit.then(f"/tasks/{task_id}", FlashMessage("lost.cancelled", "note"))
    return _done(visit, "cancel", task_id, answer)


@operator_may_insist
def retry(visit: PageRequest) -> Response:
    """Run the task again."""
    task_id = _id(visit)
    if question := question_before_retry(visit, RunRef("task", task_id)):
        return question
    (answer,) = visit.context.service.retry([task_id], visit.by, wants_followers())
    return _done(visit, "retry", task_id, answer)


def stream(visit: PageRequest) -> Response:
    """Follow the task's output from a position."""
    query = parse_query(requests.StreamLog, request.args)
    asked = Request({"taskId": _id(visit)}, query, None, request.headers, visit.by)
    response = output.stream_log(visit.context, asked, as_piece, by_position=True)
    return output.end_with_session(response, visit.console.access.logins, visit.session.secret)


def stored_text(visit: PageRequest) -> Response:
    """Send the output of one attempt that is stored now. Unlike a stream, this never waits for more."""
    task_id = _id(visit)
    query = parse_query(requests.StreamLog, request.args)
    latest = visit.context.progress(task_id).attempt
    attempt = query.attempt or latest

    def read(position: int) -> LogPage:
        return visit.context.service.read_tail(task_id, attempt, position, PIECE).read_as(query.encoding)

    return Response(stored_events(read, attempt, query.position), content_type="text/event-stream")


def download_log(visit: PageRequest) -> Response:
    """Download the whole output of an attempt, as unchanged bytes."""
    task_id = _id(visit)
    query = parse_query(requests.RawLog, request.args)
    (progress,) = visit.context.service.progress([task_id])
    attempt = query.attempt or (progress.attempt if progress else 0)
    response = output.raw_log(visit.context, Request({"taskId": task_id}, query, None, request.headers, visit.by))
    response.headers["Content-Disposition"] = f'attachment; filename="{task_id}.{attempt}.txt"'
    return response


def _done(visit: PageRequest, verb: str, task_id: str, answer: Answer) -> Response:
    if answer is Answer.NOT_FOUND:
        raise task_not_found(task_id)
    (progress,) = visit.context.service.progress([task_id])
    known = {"status": visit.words(f"status.{progress.status}")} if progress else {"status": ""}
    ended = progress and progress.status in ("SUCCESS", "FAILED")
    text_id = "cancel.descendants" if ended and answer is Answer.REQUESTED else f"{verb}.{answer}"
    kind = "note" if text_id in LOST_RACE else "good"
    return visit.then(f"/tasks/{task_id}", FlashMessage(text_id, kind, known))


def _id(visit: PageRequest) -> str:
    return parse_path({"taskId": visit.path["task_id"]})["taskId"]


PAGES = [
    PageRoute("GET", "/tasks/<task_id>", role_of(StoreService.get), show),
    PageRoute("POST", "/tasks/<task_id>/cancel", role_of(StoreService.cancel), cancel),
    PageRoute("POST", "/tasks/<task_id>/retry", role_of(StoreService.retry), retry),
    PageRoute("GET", "/tasks/<task_id>/log/stream", role_of(StoreService.read_log), stream),
    PageRoute("GET", "/tasks/<task_id>/log/text", role_of(StoreService.read_tail), stored_text),
    PageRoute("GET", "/tasks/<task_id>/log", role_of(StoreService.read_log), download_log),
]

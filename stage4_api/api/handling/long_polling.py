"""Lets a request wait for its task (`Prefer: wait=N`), so that clients need not ask again and again.

Usually it waits until the task has ended. With If-None-Match, the client names the version that it has, and the request
waits for any change. A request that waits holds one of a limited number of waiting slots.
"""

import re
from collections.abc import Callable

from werkzeug.datastructures import Headers

from common.domain.responses import LARGEST_RESULT
from common.domain.status import Status
from common.features.queries.answers import TaskDocument
from common.features.queries.reader import Progress
from stage4_api.api.handling.routes import Context, Request, encode_json, is_not_modified

MAX_WAIT_SECONDS = 60
LATE_OUTPUT_TIMEOUT = 2.0
"""How many seconds a request that waited for a task's end also waits for the rest of its output."""
_LATE_OUTPUT_POLL_INTERVAL = 0.05


def wait_for_task(
    context: Context, request: Request, task: TaskDocument, seconds: int, reread_task: Callable[[], TaskDocument]
) -> TaskDocument:
    """Wait up to `seconds` until the task has ended or changed, and return the task."""
    deadline = context.clock.monotonic() + seconds
    while not _wait_is_over(request, task):
        waited = _wait_for_change(context, request, task, deadline)
        if not waited:
            break
        task = reread_task()
    return _wait_for_late_output(context, reread_task, task)


def preferred_wait(request: Request) -> int:
    """Return how many seconds the client wants to wait (RFC 7240); 0 if the header is missing or invalid."""
    return wait_in_headers(request.headers)


def wait_in_headers(headers: Headers) -> int:
    """Return N of the header `Prefer: wait=N`, up to MAX_WAIT_SECONDS; 0 if it is missing or invalid."""
    if "Prefer" not in headers:
        return 0
    header = ",".join(headers.getlist("Prefer"))
    # The header is a list, like `return=minimal, wait=10`. The number may be in quotes.
    match = re.search(r'(?:^|[,;]\s*)wait\s*=\s*"?(\d{1,9})"?\s*(?:$|[,;])', header)
    if not match:
        return 0
    return min(int(match[1]), MAX_WAIT_SECONDS)


def _output_is_late(task: TaskDocument) -> bool:
    """Return whether the result is only an excerpt because the rest of the output has not arrived yet.

    A result is truncated either because the output is too large, or because it is late. So if the output would fit, it
    must be late.
    """
    if "result" not in task["truncated"]:
        return False
    max_complete_bytes = min(LARGEST_RESULT, task["outputLimit"])
    return (task["outputBytes"] or 0) <= max_complete_bytes


def _wait_for_late_output(
    context: Context, reread_task: Callable[[], TaskDocument], task: TaskDocument
) -> TaskDocument:
    """Wait for the rest of the output, which is sent separately and can arrive a moment after the task's end."""
    deadline = context.clock.monotonic() + LATE_OUTPUT_TIMEOUT
    while Status(task["status"]).final and _output_is_late(task):
        if context.clock.monotonic() >= deadline:
            break
        is_stopping = context.clock.wait(context.stopping, _LATE_OUTPUT_POLL_INTERVAL)
        if is_stopping:
            break
        task = reread_task()
    return task


def _wait_for_change(context: Context, request: Request, task: TaskDocument, deadline: float) -> bool:
    """Wait until the task may have ended or, with If-None-Match, changed.

    Returns False if the request can't wait, because its time is over, the API is stopping, or too many requests wait.
    """
    if "If-None-Match" not in request.headers:
        return context.wait_for_end(task["taskId"], deadline)
    seconds_left = deadline - context.clock.monotonic()
    if seconds_left <= 0 or context.stopping.is_set():
        return False
    with context.hold_waiting_slot() as may_wait:
        if may_wait:
            known_progress = Progress(Status(task["status"]), task["updatedAt"], task["attempt"])
            context.watcher.wait(task["taskId"], known_progress, min(seconds_left, context.max_poll_interval))
        return may_wait


def _wait_is_over(request: Request, task: TaskDocument) -> bool:
    """Return whether the wait is over: with If-None-Match if the task has changed, and otherwise if it has ended."""
    if "If-None-Match" in request.headers:
        return not is_not_modified(request.headers, encode_json(task))
    return Status(task["status"]).final

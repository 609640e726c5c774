"""Reads what a run's page shows of one task: its attempts, the scheduler's reasons, and its output."""

from typing import Any

from flask import request
from markupsafe import Markup
from werkzeug.datastructures import MultiDict

from common.domain.responses import LogPage
from common.features.queries.answers import TaskDocument
from common.text.phrases import phrase
from stage4_api.api.handling import requests
from stage4_api.api.handling.problems import NOT_FOUND, Problem
from stage4_api.api.handling.requests import parse_query
from stage4_api.api.more_routes.history import attempts_of
from stage5_ops.console.page_request import LIVE, PageRequest
from stage5_ops.console.task_summary import detail, event, headline
from stage5_ops.system.pages.charts import bars
from stage5_ops.system.pages.fields import settings_of
from stage5_ops.system.pages.output_html import ENCODINGS, render_output

TAIL = 16_384
"""How many bytes from the end of the output the page contains, until its script has loaded all of it."""


def task_details(visit: PageRequest, task: TaskDocument) -> dict[str, Any]:
    """Return the values for run-task.html."""
    task_id, service = task["taskId"], visit.context.service
    history = service.history(task_id)
    attempts = attempts_of(history)
    attempt = _attempt(task)
    named = MultiDict({"encoding": request.args.get("encoding", "")})
    encoding = parse_query(requests.StreamLog, named).encoding
    page = _newest_output(visit, task_id, attempt).read_as(encoding) if attempt else None
    final = task["status"] in ("SUCCESS", "FAILED", "CANCELLED")
    return {
        "task": task,
        "final": final,
        "history": history,
        "attempts": attempts,
        "rows": bars(task, attempts, visit.context.clock.time()),
        "why": service.explain(task_id) or {},
        "headline": headline(task, attempts, visit.context.clock.time(), visit.words),
        "detail": detail,
        "settings": settings_of(task, visit.words),
        "event": event,
        "attempt": attempt,
        "page": page,
        "last_lines": _last_lines(page),
        "encoding": encoding,
        "encodings": dict.fromkeys([task.get("outputEncoding") or ENCODINGS[0], *ENCODINGS]),
    }


def _newest_output(visit: PageRequest, task_id: str, attempt: int) -> LogPage:
    service = visit.context.service
    if LIVE in request.headers:
        # The script has the text, so an update needs only the size of the cut.
        return service.read_log(task_id, attempt, -4, 8)
    page = service.read_log(task_id, attempt, -TAIL, TAIL + 1)
    if page.tail and page.tail > page.next_offset:
        return service.read_tail(task_id, attempt, max(page.next_offset, page.tail - TAIL), TAIL)
    return page


def _last_lines(page: LogPage | None) -> Markup:
    if page is None or LIVE in request.headers:
        return Markup()
    return render_output(page)


def _attempt(task: TaskDocument) -> int:
    """Return the number of the attempt whose output is shown."""
    wanted = request.args.get("attempt", "")
    if not wanted:
        return int(task["attempt"])
    if not (wanted.isdecimal() and len(wanted) < 7 and 0 < int(wanted) <= task["attempt"]):
        raise Problem(
            NOT_FOUND,
            phrase("page.no-attempt", "there is no such attempt; the task has had {} so far", task["attempt"]),
        )
    return int(wanted)

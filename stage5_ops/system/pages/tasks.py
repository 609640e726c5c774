"""The list of tasks, with filters, and with actions for several tasks at once."""

from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from urllib.parse import parse_qsl, urlencode

from flask import Response, request
from werkzeug.datastructures import MultiDict

from common.domain.errors import InvalidTask, Unavailable
from common.domain.status import Answer, Status
from common.domain.task import Task
from common.domain.text import trimmed
from common.domain.tracing import acting_as
from common.service.documents import task_document
from common.service.operations import role_of
from common.service.store_service import StoreService
from stage4_api.api import requests
from stage4_api.api.problems import Problem
from stage4_api.api.requests import parse_query
from stage4_api.api.routes import retry_once
from stage5_ops.console.page_request import FlashMessage, PageRequest, PageRoute
from stage5_ops.console.security import safe_return_path
from stage5_ops.console.task_summary import last_line, reason
from stage5_ops.history.log_search.operations import StoreSearch
from stage5_ops.history.log_search.results import MatchPage
from stage5_ops.system.pages.pairs import parse_pairs

AT_ONCE = 50
RANGES = (900, 3600, 86_400, 7 * 86_400, 30 * 86_400)
"""The time ranges to choose from, in seconds."""
FILTERS = ("status", "search", "grep", "name", "job", "type", "agent", "tag", "within", "from", "to")
FIELDS = (*FILTERS, "quick", "order", "limit", "cursor", "trail")
WAY_BACK = 10
"""How many previous pages can be opened again."""
WORKS_FOR = 1.0
"""For how many seconds a request changes all tasks that match a filter."""


def list_tasks(visit: PageRequest) -> Response:
    """Show a page of tasks that match the filter, or the error if the filter is invalid."""
    asked = _filter_fields(request.args)
    wrong, tasks, cursor, total = "", list[Task](), "", (0, True)
    # Without a total, the page doesn't offer to change all tasks that match. That action knows only the other filters.
    others, searched = asked.copy(), MatchPage()
    text, quick = others.pop("grep", ""), others.pop("quick", "") == "true"
    try:
        listing = _listing(others, visit.context.clock.time())
        limit = listing.limit if "limit" in asked else AT_ONCE
        if text:
            operations = StoreSearch.on(visit.context.service)
            search = operations.search_excerpts if quick else operations.search_output
            searched = search(text, listing.query(), limit, listing.cursor)
            tasks, cursor = [one.task for one in searched.matches], searched.next_cursor
        else:
            found = visit.context.service.find(listing.query(), limit, listing.cursor)
            tasks, cursor = found.tasks, found.next_cursor
            total = _count(visit, listing) if cursor or listing.cursor else (len(tasks), True)
    except (InvalidTask, Problem) as error:
        wrong = str(error)
    trail = [one for one in asked.get("trail", "").split(" ") if one]
    here = asked.get("cursor", "")
    return visit.page(
        "tasks.html",
        400 if wrong else 200,
        live=not here and not text,
        lines={one.task.task_id: one.found for one in searched.matches},
        timed_out=searched.timed_out,
        unreadable=searched.unreadable,
        quick=quick and bool(text),
        whole=f"/tasks?{_query(others, grep=text)}",
        asked=asked,
        wrong=wrong,
        tasks=[task_document(task) for task in tasks],
        total=total,
        counts=visit.overview()["counts"],
        statuses=list(Status),
        ranges=RANGES,
        reason=reason,
        last_line=last_line,
        query=_query(asked),
        following=f"/tasks?{_query(asked, cursor=cursor, trail=' '.join([*trail, here][-WAY_BACK:]))}"
        if cursor
        else "",
        previous=f"/tasks?{_query(asked, cursor=trail[-1], trail=' '.join(trail[:-1]))}" if trail else "",
        first=f"/tasks?{_query(asked)}" if here else "",
        filtered=any(name in asked for name in FILTERS),
        more=any(name in asked for name in ("name", "job", "type", "agent", "tag", "from", "to")),
    )


def _listing(asked: MultiDict[str, str], now: float) -> requests.Listing:
    """Read the filter. Raises Problem."""
    given = MultiDict((name, text) for name, text in asked.items(multi=True) if name not in ("trail", "within"))
    for name, end in (("from", "since"), ("to", "until")):
        if text := given.pop(name, ""):
            given[end] = text if text.endswith("Z") else f"{text}Z"
    within = asked.get("within", "")
    if within.isdecimal() and len(within) < 10 and "since" not in given:
        # Full minutes, so that the same question has the same answer for a while.
        given["since"] = datetime.fromtimestamp((now - int(within)) // 60 * 60, UTC).isoformat()
    listing: requests.Listing = parse_query(requests.Listing, given)
    return listing


def _count(visit: PageRequest, listing: requests.Listing) -> tuple[int, bool]:
    try:
        return visit.context.service.count(listing.query())
    except Unavailable:
        return 0, False


def cancel_tasks(visit: PageRequest) -> Response:
    """Cancel the selected tasks."""
    return _each(visit, lambda ids: retry_once(lambda: visit.context.service.cancel(ids, visit.by)), "cancel")


def retry_tasks(visit: PageRequest) -> Response:
    """Run the selected tasks again."""
    # A filter names no run, even if it finds only one (docs/security.md).
    with acting_as(admin=visit.may("admin") and not request.form.get("all")):
        return _each(visit, lambda ids: visit.context.service.retry(ids, visit.by), "retry")


def _each(visit: PageRequest, act: Callable[[Sequence[str]], Sequence[Answer]], verb: str) -> Response:
    back = safe_return_path(request.form.get("back", "/tasks"))
    if request.form.get("all"):
        return visit.then(back, *_all_matching(visit, act, verb))
    ids = list(dict.fromkeys(request.form.getlist("task")))[: requests.LARGEST_BULK]
    if not ids:
        return visit.then(back, FlashMessage("tasks.none-ticked", "note"))
    return visit.then(back, *messages_for(verb, Counter(act(ids))))


def _all_matching(
    visit: PageRequest, act: Callable[[Sequence[str]], Sequence[Answer]], verb: str
) -> Sequence[FlashMessage]:
    """Change all tasks that match the filter of the page, the oldest first. Stops after WORKS_FOR seconds."""
    clock, cursor, answers = visit.context.clock, "", Counter[Answer]()
    asked = _filter_fields(MultiDict(parse_qsl(request.form.get("query", ""))))
    query = replace(_listing(asked, clock.time()).query(), oldest_first=True)
    until = clock.monotonic() + WORKS_FOR
    while clock.monotonic() < until:
        page = visit.context.service.find(query, requests.LARGEST_BULK, cursor)
        if page.tasks:
            answers.update(act([task.task_id for task in page.tasks]))
        cursor = page.next_cursor
        if not cursor:
            return messages_for(verb, answers) or [FlashMessage("tasks.none-so", "note")]
    return [*messages_for(verb, answers), FlashMessage("tasks.go-on-all", "note")]


def messages_for(verb: str, answers: Counter[Answer]) -> Sequence[FlashMessage]:
    """Return the messages about several tasks: one for each kind of answer."""
    good = (Answer.OK, Answer.REQUESTED)
    return [
        FlashMessage(f"{verb}.many.{answer}", "good" if answer in good else "note", {"n": count})
        for answer, count in sorted(answers.items(), key=lambda one: one[0] not in good)
    ]


def _filter_fields(given: MultiDict[str, str]) -> MultiDict[str, str]:
    """Return the fields of the filter that are not empty. One field contains all tags."""
    asked: MultiDict[str, str] = MultiDict()
    for name, text in given.items(multi=True):
        tags = [f"{tag}:{value}" if sign else tag for tag, sign, value in parse_pairs(text)]
        words = tags if name == "tag" else [trimmed(text)]
        for word in words:
            if name in FIELDS and word:
                asked.add(name, word)
    return asked


def _query(asked: MultiDict[str, str], **more: str) -> str:
    """Return the filter as a query string, with other parameters for the page."""
    pairs = [(name, text) for name, text in asked.items(multi=True) if name not in ("cursor", "trail")]
    return urlencode([*pairs, *((name, text) for name, text in more.items() if text)])


PAGES = [
    PageRoute("GET", "/tasks", role_of(StoreService.find), list_tasks),
    PageRoute("POST", "/tasks/cancel", role_of(StoreService.cancel), cancel_tasks),
    PageRoute("POST", "/tasks/retry", role_of(StoreService.retry), retry_tasks),
]

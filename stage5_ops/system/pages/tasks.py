"""The list of runs, with filters, and with actions for several runs at once."""

from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial
from itertools import islice
from urllib.parse import parse_qsl, urlencode

from flask import Response, request
from werkzeug.datastructures import MultiDict

from common.domain.errors import InvalidTask, Unavailable
from common.domain.query import Query
from common.domain.status import Answer, Status
from common.domain.tracing import acting_as
from common.features.operations.declarations import role_of
from common.features.schedules.timetable import with_zone
from common.service.store_service import StoreService
from common.text.decoding import trimmed
from common.text.pairs import parse_pairs, typed_pair
from common.text.phrases import phrase
from dts_client.run_names import RunName
from stage4_api.api.handling import requests
from stage4_api.api.handling.problems import BAD_QUERY, Problem
from stage4_api.api.handling.requests import parse_query, unknown_parameter
from stage4_api.api.handling.routes import retry_once
from stage5_ops.automation.jobs.console.lookup import jobs_titled
from stage5_ops.automation.jobs.console.questions import operator_may_insist, wants_followers
from stage5_ops.automation.jobs.operations import StoreJobs
from stage5_ops.automation.repairs.closing_pages import after_cancel
from stage5_ops.automation.repairs.plan_pages import show_plan_of_runs
from stage5_ops.automation.reruns.retry_question import question_before_retry
from stage5_ops.base.runs import KINDS, RunRef
from stage5_ops.console.caching_service import reset_deadline
from stage5_ops.console.page_request import LIVE, FlashMessage, PageRequest, PageRoute
from stage5_ops.console.security import safe_return_path
from stage5_ops.console.task_summary import reason
from stage5_ops.console.zones import named_zone
from stage5_ops.history.log_search.operations import StoreSearch
from stage5_ops.history.log_search.results import MatchPage
from stage5_ops.system.pages.bulk_retry import Action, BulkRetry
from stage5_ops.system.pages.matching_runs import MatchingRuns
from stage5_ops.system.pages.run_list import Row, read_page

DEFAULT_PAGE_SIZE = 50
RANGES = (900, 3600, 86_400, 7 * 86_400, 30 * 86_400)
"""The time ranges to choose from, in seconds."""
STATUSES = (Status.FAILED, Status.RUNNING, Status.PENDING, Status.SUCCESS, Status.CANCELLED)
"""The statuses to choose from. The others last a moment, and are offered with the steps."""
MORE_FILTERS = ("name", "job", "type", "agent", "tag", "from", "to")
"""The filters that are folded away while none of them is used."""
FILTERS = ("status", "retried", "search", "grep", "param", "within", *MORE_FILTERS)
PARAMETERS = (*FILTERS, *requests.Listing.model_fields, "steps", "quick", "trail", "zone")
"""All parameters of the page."""
WAY_BACK = 10
"""How many previous pages can be opened again."""
WORKS_FOR = 1.0
"""For how many seconds a request changes all tasks that match a filter."""


def list_tasks(visit: PageRequest) -> Response:
    """Show a page of runs that match the filter, or the error if the filter is invalid.

    `/tasks` lists steps instead of their workflows, and `/workflows` only workflows, without filters.
    """
    path = request.path
    asked = _filter_fields(request.args)
    if path == "/workflows":
        asked = MultiDict({name: asked[name] for name in ("cursor", "trail") if name in asked})
    named = RunName.parse(asked.get("search", ""))
    if named and (run := StoreJobs.on(visit.context.service).job_run(named.job_id, named.number)):
        ref = RunRef.of(run)
        return visit.then(RunRef("task", ref.id + named.step).page if named.step else ref.page)
    steps, here = path == "/tasks" or asked.get("steps") == "true", asked.get("cursor", "")
    wrong, rows, cursor, total = "", list[Row](), "", (0, True)
    # Without a total, the page doesn't offer to change all tasks that match. That action knows only the other filters.
    others = MultiDict((name, text) for name, text in asked.items(multi=True) if name in PARAMETERS)
    unknown = [str(unknown_parameter(name, PARAMETERS)) for name in asked if name not in PARAMETERS]
    searched = MatchPage()
    text, quick = others.pop("grep", ""), others.pop("quick", "") == "true"
    retried = others.pop("retried", "") == "true"
    try:
        listing = _listing(others, visit.context.clock.time())
        limit = listing.limit if "limit" in asked else DEFAULT_PAGE_SIZE
        if text:
            operations = StoreSearch.on(visit.context.service)
            search = operations.search_excerpts if quick else operations.search_output
            searched = search(text, listing.query(), limit, listing.cursor)
            rows, cursor = [Row.of_task(match.task) for match in searched.matches], searched.next_cursor
        elif path == "/workflows":
            workflows, cursor = visit.context.service.workflows(limit, listing.cursor)
            rows = [Row.of_workflow(workflow) for workflow in workflows]
        else:
            read = partial(_page_with_retried, visit) if retried else partial(read_page, visit.context.service)
            rows, cursor = read(listing.query(), limit, here, steps=steps)
            if (cursor or here) and not (retried or unknown) and visit.may("operator"):
                total = _count(visit, listing) if steps else (len(rows), False)
    except (InvalidTask, Problem) as error:
        wrong = str(error)
    titled = _links_by_title(visit, asked)
    # The field Job may have the id of a job without runs.
    has_failed = not rows and (wrong or "job" not in asked)
    if len(titled) == 1 and has_failed and LIVE not in request.headers:
        return visit.then(titled.popitem()[1])
    trail = [earlier for earlier in asked.get("trail", "").split(" ") if earlier]
    return visit.page(
        "runs.html",
        400 if wrong else 200,
        live=not here and not text,
        lines={match.task.task_id: match.found for match in searched.matches},
        timed_out=searched.timed_out,
        unreadable=searched.unreadable,
        quick=quick and bool(text),
        whole=f"{path}?{_query(others, grep=text)}",
        asked=asked,
        page_zone=named_zone(asked) if "from" in asked or "to" in asked else "",
        wrong=wrong,
        unknown=unknown,
        titled=titled,
        rows=rows,
        path=path,
        steps=steps,
        total=total,
        counts=visit.overview()["counts"] if steps and visit.may("viewer") else None,
        statuses=dict.fromkeys(
            [*STATUSES, *(status for status in Status if steps or status in asked.getlist("status"))]
        ),
        ranges=RANGES,
        reason=reason,
        query=_query(asked),
        following=f"{path}?{_query(asked, cursor=cursor, trail=' '.join([*trail, here][-WAY_BACK:]))}"
        if cursor
        else "",
        previous=f"{path}?{_query(asked, cursor=trail[-1], trail=' '.join(trail[:-1]))}" if trail else "",
        first=f"{path}?{_query(asked)}" if here else "",
        filtered=any(name in asked for name in FILTERS),
        more=any(name in asked for name in MORE_FILTERS),
    )


def _links_by_title(visit: PageRequest, asked: MultiDict[str, str]) -> dict[str, str]:
    """Return the address of this filter for each job whose title was typed. The store finds runs only by ids."""
    others = asked.copy()
    text = others.pop("job", "") or others.pop("search", "")
    title, _, number = text.rpartition("#")
    if title and number.isdecimal():
        return {job_id: f"/jobs/{job_id}/runs/{number}" for job_id in jobs_titled(visit, title.strip())}
    return {job_id: f"{request.path}?{_query(others, job=job_id)}" for job_id in jobs_titled(visit, text)}


def _page_with_retried(
    visit: PageRequest, query: Query, limit: int, cursor: str, *, steps: bool
) -> tuple[list[Row], str]:
    """Return the runs that were retried or have one of the query's statuses. No index has the retried ones."""
    found: list[Row] = []
    until = visit.context.clock.monotonic() + WORKS_FOR / 2
    while True:
        rows, cursor = read_page(visit.context.service, replace(query, statuses=()), limit, cursor, steps=steps)
        found += [row for row in rows if row.run.retried or row.run.status in query.statuses]
        if not cursor or len(found) >= limit or visit.context.clock.monotonic() > until:
            return found, cursor


def _listing(asked: MultiDict[str, str], now: float) -> requests.Listing:
    """Read the filter. Raises Problem."""
    given = MultiDict(
        (name, text) for name, text in asked.items(multi=True) if name not in ("trail", "within", "steps", "zone")
    )
    if "cursor" in given:
        given["cursor"] = given["cursor"].partition("!")[0]
    for name, end in (("from", "since"), ("to", "until")):
        if text := given.pop(name, ""):
            given[end] = with_zone(text, named_zone(asked), end=name == "to")
    within = asked.get("within", "")
    if within and not within.isdecimal():
        why = phrase("filter.within", "within: {} is not a number of seconds, like 3600", repr(within[:100]))
        raise Problem(BAD_QUERY, why)
    if within and len(within) < 10 and "since" not in given:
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
    """Cancel the selected runs."""
    service = visit.context.service
    act = _action(
        lambda ids: retry_once(lambda: service.cancel(ids, visit.by)),
        lambda workflow_id: retry_once(lambda: service.cancel_workflow(workflow_id, visit.by)),
    )
    messages = _each(visit, act, "cancel")
    return _back_to_list(visit, [*messages, *after_cancel(visit, *(run.id for run in _selected()))])


@operator_may_insist
def retry_tasks(visit: PageRequest) -> Response:
    """Run the selected runs again, or first show what that would do."""
    service = visit.context.service
    alone = len(_selected()) == 1 and not request.form.get("all")
    followers = wants_followers()
    act = _action(
        lambda ids: service.retry(ids, visit.by, followers),
        lambda workflow_id: service.retry_workflow(workflow_id, visit.by, followers, if_room=not alone),
    )
    if alone and (question := question_before_retry(visit, _selected()[0])):
        return question
    bulk = BulkRetry(visit, act)
    # A filter names no run, even if it finds only one (docs/security.md).
    with acting_as(admin=visit.may("admin") and alone):
        messages = _each(visit, act if alone else bulk, "retry")
    if not (bulk.held or bulk.repeats):
        return _back_to_list(visit, messages)
    visit.messages = [*messages, *visit.warnings(bulk.warnings)]
    held = dict(islice(bulk.held.items(), requests.MAX_BULK_SIZE))
    repeats = dict(islice(bulk.repeats.items(), requests.MAX_BULK_SIZE))
    return show_plan_of_runs(visit, held, _list_path(), repeats=repeats)


def _list_path() -> str:
    return safe_return_path(request.form.get("back", "/runs"))


def _back_to_list(visit: PageRequest, messages: Sequence[FlashMessage]) -> Response:
    return visit.then(_list_path(), *(messages or [FlashMessage("tasks.none-so", "note")]))


def _action(on_tasks: Callable[[Sequence[str]], Sequence[Answer]], on_workflow: Callable[[str], Answer]) -> Action:
    def act(runs: Sequence[RunRef]) -> list[Answer]:
        task_ids = [run.id for run in runs if run.kind == "task"]
        answers = list(on_tasks(task_ids)) if task_ids else []
        for run in runs:
            if run.kind == "workflow":
                reset_deadline()
                answers.append(on_workflow(run.id))
        return answers

    return act


def _each(visit: PageRequest, act: Action, verb: str) -> Sequence[FlashMessage]:
    if request.form.get("all"):
        return _all_matching(visit, act, verb)
    if not (runs := _selected()):
        return [FlashMessage("tasks.none-ticked", "note")]
    return messages_for(verb, Counter(act(runs)))


def _selected() -> list[RunRef]:
    runs = (RunRef(kind, run_id) for kind in KINDS for run_id in request.form.getlist(kind))
    return list(dict.fromkeys(runs))[: requests.MAX_BULK_SIZE]


def _all_matching(visit: PageRequest, act: Action, verb: str) -> Sequence[FlashMessage]:
    """Change all runs that match the filter of the page, the oldest first. Stops after WORKS_FOR seconds."""
    clock = visit.context.clock
    query = _listing(_sent_filter(), clock.time()).query()
    matching = MatchingRuns(visit.context.service, query, verb, steps=request.form["all"] != "runs")
    answers = Counter[Answer]()
    until = clock.monotonic() + WORKS_FOR
    for batch in matching.batches():
        if batch.runs:
            answers.update(act(batch.runs))
        if batch.if_stopped and clock.monotonic() >= until:
            return [*messages_for(verb, answers), FlashMessage(batch.if_stopped, "note")]
    if not matching.has_found_any:
        return [FlashMessage("tasks.none-to-change", "note")]
    return messages_for(verb, answers)


def _sent_filter() -> MultiDict[str, str]:
    """Return the filter of an action on all matches. Raises Problem for an empty field, which the page never sends."""
    sent = MultiDict(parse_qsl(request.form.get("query", ""), keep_blank_values=True))
    for name, text in sent.items(multi=True):
        if not trimmed(text):
            why = phrase("filter.blank", "the filter {} is empty; give a value, or leave it out", repr(name[:100]))
            raise Problem(BAD_QUERY, why)
    return _filter_fields(sent)


def messages_for(verb: str, answers: Counter[Answer]) -> Sequence[FlashMessage]:
    """Return the messages about several tasks: one for each kind of answer."""
    good = (Answer.OK, Answer.REQUESTED)
    return [
        FlashMessage(f"{verb}.many.{answer}", "good" if answer in good else "note", {"n": count})
        for answer, count in sorted(answers.items(), key=lambda one: one[0] not in good)
    ]


def _filter_fields(given: MultiDict[str, str]) -> MultiDict[str, str]:
    """Return the fields of the filter that are not empty. One field contains all tags.

    Unknown fields stay, so that an action on all matches is refused. Without them, it could change too many runs.
    """
    asked: MultiDict[str, str] = MultiDict()
    for name, text in given.items(multi=True):
        tags = [f"{tag}:{value}" if sign else tag for tag, sign, value in parse_pairs(text)]
        words = tags if name == "tag" else [typed_pair(text) if name == "param" else trimmed(text)]
        for word in words:
            if name != "project" and word:
                asked.add(name, word)
    return asked


def _query(asked: MultiDict[str, str], **more: str) -> str:
    """Return the filter as a query string, with other parameters for the page."""
    pairs = [(name, text) for name, text in asked.items(multi=True) if name not in ("cursor", "trail")]
    return urlencode([*pairs, *((name, text) for name, text in more.items() if text)])


PAGES = [
    PageRoute("GET", "/runs", role_of(StoreService.find), list_tasks),
    PageRoute("GET", "/tasks", role_of(StoreService.find), list_tasks),
    PageRoute("POST", "/tasks/cancel", role_of(StoreService.cancel), cancel_tasks),
    PageRoute("POST", "/tasks/retry", role_of(StoreService.retry), retry_tasks),
]

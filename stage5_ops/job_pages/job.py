"""The page of a job: its form, its runs and their statistics. It also shows the tasks with one name. Internal."""

import hashlib
import json
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, date, datetime, timedelta
from typing import Any
from urllib.parse import urlencode

from flask import Response, request

from common.domain.errors import DtsError, Rejected, Unavailable
from common.domain.phrases import phrase
from common.domain.query import Query
from common.domain.schedules.schedule import load_zone
from common.domain.status import Answer
from common.service.documents import task_document
from common.service.operations import Document
from stage4_api.api.problems import BAD_QUERY, NOT_FOUND, REFUSED, Problem
from stage4_api.api.requests import parse_path
from stage4_api.api.routes import retry_once
from stage5_ops.console.formats import parse_timestamp
from stage5_ops.console.page_request import FlashMessage, PageRequest
from stage5_ops.console.task_summary import last_line
from stage5_ops.job_pages.form import RunForm, filled_fields, sent_fields
from stage5_ops.job_pages.lookup import find_job, id_of, is_editable, jobs_of, unknown
from stage5_ops.job_pages.operations import StoreJobYear, cursor_before, start_of
from stage5_ops.job_pages.run_statistics import statistics_of
from stage5_ops.job_pages.year import chart_of, months_of
from stage5_ops.jobs.parameters import RELATIVE_DAYS

RUNS, CALLS = 200, 5
"""How many runs are evaluated, and with how many calls tasks of one name are looked for."""
LISTED, MARKS = 20, 10


def show_job(visit: PageRequest) -> Response:
    """Show the job in the path or, without one, the tasks that have the query's `name`."""
    if "job_id" not in visit.path:
        return _show_tasks(visit, request.args.get("name", "")[:200])
    job = jobs_of(visit).job(id_of(visit))
    return _show(visit, job, _first_form(visit, job) if job else None)


def run_job(visit: PageRequest) -> Response:
    """Start a run and go to its page, or show the form again with what is wrong."""
    job, sent = find_job(visit), request.form
    form = RunForm(sent_fields(job, sent, visit.words), sent.get("opened", "")[:100])
    if sent.get("revision") != str(job["revision"]):
        # New parameters get their defaults. A box that is not ticked was not sent, but must stay so.
        known = sent.get("fields", "").split()
        typed = {one.name: one.value for one in form.fields if one.name in known}
        return _show(visit, job, replace(form, fields=filled_fields(job, typed), note="jobs.changed"), 409)
    if form.focus:
        return _show(visit, job, form, 422)
    request_id = _request_id(visit, form)
    try:
        started = retry_once(lambda: jobs_of(visit).run_job(job["jobId"], form.values, visit.by, request_id))
    except Unavailable as error:
        again = replace(form, note="jobs.unanswered") if error.may_have_happened else replace(form, error=str(error))
        return _show(visit, job, again, 503)
    except Rejected as error:
        return _show(visit, job, replace(form, error=str(error)), 422)
    return _after_start(visit, job, form, started)


def _request_id(visit: PageRequest, form: RunForm) -> str:
    """Return an id that is the same if a user sends one form twice. Several users can get the same rendered form."""
    sent = [visit.session.form_key(visit.console.seal), form.opened or visit.context.ids.new(), form.values]
    return f"console-{hashlib.blake2b(json.dumps(sent).encode(), digest_size=16).hexdigest()}"


def _after_start(visit: PageRequest, job: Document, form: RunForm, started: Document) -> Response:
    answer = Answer(started["answer"])
    if answer.done:
        place = f"/tasks/{started['taskId']}" if started.get("taskId") else f"/workflows/{started['workflowId']}"
        return visit.then(place) if answer is Answer.OK else visit.then(place, FlashMessage("jobs.same"))
    if answer is Answer.NOT_FOUND:
        raise unknown(job["jobId"])
    if answer is Answer.FULL:
        refused = REFUSED["submit", answer]
        return _show(visit, job, replace(form, error=refused.detail), refused.kind.status)
    form = form.with_errors(started.get("problems") or {})
    return _show(visit, job, form, 422) if form.focus else _show(visit, job, replace(form, note="jobs.changed"), 409)


def _first_form(visit: PageRequest, job: Document) -> RunForm:
    """Return the form with the defaults, or with the parameters of the run that the query names."""
    service, asked = visit.context.service, request.args
    if asked.get("task"):
        task = service.get(parse_path({"taskId": asked["task"]})["taskId"])
        earlier = task_document(task) if task else None
    elif asked.get("workflow"):
        earlier = service.workflow(parse_path({"workflowId": asked["workflow"]})["workflowId"])
    else:
        return RunForm(filled_fields(job, {}))
    if not earlier or (earlier.get("job") or {}).get("jobId") != job["jobId"]:
        return RunForm(filled_fields(job, {}), note="jobs.again-gone")
    return RunForm(filled_fields(job, earlier["job"]["params"]), earlier=earlier)


def _show(visit: PageRequest, job: Document | None, form: RunForm | None, status: int = 200) -> Response:
    """Show a job. The runs of a deleted one, which is None, stay visible."""
    job_id, cursor, jobs = id_of(visit), request.args.get("cursor", "")[:300], jobs_of(visit)
    day = _asked_day()
    try:
        newest = jobs.job_runs(job_id, RUNS) or {}
        page = _runs_of_day(visit, job, day, cursor) if day else jobs.job_runs(job_id, LISTED, cursor) or {}
    except Unavailable:
        if request.method == "GET" and (job is None or cursor or day):
            raise
        # The form matters more than the runs, which may be in an archive that is away.
        newest = page = {"unknown": True}
    if job is None and not newest.get("runs"):
        raise unknown(job_id)
    year = _year(visit)
    return _page(
        visit,
        newest.get("runs", []),
        status,
        name=job_id,
        job=job,
        form=form,
        editable=job and is_editable(visit, job),
        listed=None if page.get("unknown") else page.get("runs", []),
        cursor=cursor,
        older=page.get("cursor"),
        day=day and day.isoformat(),
        failed_tasks=day and visit.may("viewer") and _failed_tasks_path(job_id, year, day),
        year=year,
        months=months_of(year) if year.get("days") else [],
        chart=chart_of(year.get("days") or []),
    )


def _asked_day() -> date | None:
    text = request.args.get("day", "")
    with suppress(ValueError):
        day = date.fromisoformat(text) if text else None
        if day is None or 1970 < day.year < 9999:
            return day
    raise Problem(
        BAD_QUERY, phrase("page.day", "{} is not a day; write it like 2027-01-31", repr(text[:50])), parameter="day"
    )


def _runs_of_day(visit: PageRequest, job: Document | None, day: date, cursor: str) -> Document:
    """Return a page of the runs that were created on a day of the job's time zone."""
    zone = load_zone(((job or {}).get("schedule") or {}).get("timezone") or "UTC").info
    begins, cursor = start_of(day, zone), cursor or cursor_before(start_of(day + timedelta(1), zone))
    page = jobs_of(visit).job_runs(id_of(visit), LISTED, cursor) or {}
    runs = [one for one in page.get("runs", []) if (parse_timestamp(one["createdAt"]) or 0) >= begins]
    return {"runs": runs, "cursor": page.get("cursor") if len(runs) == len(page.get("runs", [])) else ""}


def _failed_tasks_path(job_id: str, year: Document, day: date) -> str:
    """Return the list of the job's tasks that failed on a day; '' if none of its runs did."""
    if not any(one["day"] == day.isoformat() and one["failed"] for one in year.get("days") or ()):
        return ""
    zone = load_zone(year["timezone"]).info
    first, end = (f"{datetime.fromtimestamp(start_of(one, zone), UTC):%FT%H:%M}" for one in (day, day + timedelta(1)))
    return "/tasks?" + urlencode({"job": job_id, "status": "FAILED", "from": first, "to": end})


def _year(visit: PageRequest) -> Document:
    """Return the job's year. The form and the newest runs are of use without it."""
    try:
        return StoreJobYear.on(visit.context.service).job_year(id_of(visit)) or {}
    except DtsError:
        return {"unknown": True}


def _show_tasks(visit: PageRequest, name: str) -> Response:
    found, cursor = list[Document](), ""
    for _ in range(CALLS if name else 0):
        page = visit.context.service.find(Query(name=name), RUNS, cursor)
        found += [task_document(task) for task in page.tasks if task.spec.name == name]
        cursor = page.next_cursor
        if not cursor or len(found) >= RUNS:
            break
    if not found:
        raise Problem(NOT_FOUND, phrase("page.no-name", "there is no task with this name"))
    return _page(visit, found[:RUNS], name=name, by_name=True, listed=found[:LISTED])


def _page(visit: PageRequest, runs: Sequence[Document], status: int = 200, **values: Any) -> Response:
    failure = next((one for one in runs if one["status"] == "FAILED"), None)
    live = request.method == "GET"
    task = None
    with suppress(Unavailable):
        task = visit.context.service.get(failure["taskId"]) if live and failure and failure.get("taskId") else None
    return visit.page(
        "job.html",
        status,
        live=live,
        runs=runs,
        more=len(runs) >= RUNS,
        figures=statistics_of(runs),
        failure=failure,
        last_words=last_line(task_document(task)) if task else "",
        marks=MARKS,
        days=RELATIVE_DAYS,
        **values,
    )

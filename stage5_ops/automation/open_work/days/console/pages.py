"""The page with the whole table of days, the page of one cell, and the rows that other pages show."""

from contextlib import suppress
from datetime import date, timedelta
from urllib.parse import urlencode

from flask import Response, request

from common.domain.errors import DtsError, InvalidJob
from common.features.operations.declarations import role_of
from stage4_api.api.handling.problems import BAD_REQUEST, NOT_FOUND, Problem
from stage5_ops.automation.open_work.days.console.cells import hour_bars, look_of, looks_among, spans_of
from stage5_ops.automation.open_work.days.console.run_ends import read_ends
from stage5_ops.automation.open_work.days.model import DayTable
from stage5_ops.automation.open_work.days.operations import StoreDays
from stage5_ops.console.page_request import PageRequest, PageRoute

FIRST_ROWS = 12
"""How many rows another page shows."""
PAGE_SIZE = 100
LONGEST_SEARCH = 200


def show_table(visit: PageRequest) -> Response:
    """Show a page of rows for the days that end with `until`. `job` chooses a job with its followers."""
    page = request.args.get("page", "1")
    if not (page.isdecimal() and len(page) < 7 and int(page)):
        raise Problem(BAD_REQUEST, "page must be a number from 1")
    until = request.args.get("until", "")
    job_id = request.args.get("job", "")
    search = request.args.get("search", "").strip()[:LONGEST_SEARCH]
    try:
        table = _days(visit).day_table(until, job_id, PAGE_SIZE, (int(page) - 1) * PAGE_SIZE, search=search)
    except InvalidJob as error:
        raise Problem(BAD_REQUEST, str(error)) from None
    asked = {"until": until, "job_id": job_id, "search": search, "page": int(page)}
    return visit.page("days.html", 200, live=True, table=table, page_size=PAGE_SIZE, **asked)


def show_day(visit: PageRequest) -> Response:
    """Show the work of one day of a job with its runs, or why it has none. `schedule` chooses one of its rows."""
    job_id = visit.path["job_id"]
    day = visit.path["day"]
    schedule_id = request.args.get("schedule", "")
    try:
        found = _days(visit).day_work(job_id, day, schedule_id=schedule_id)
    except InvalidJob as error:
        raise Problem(BAD_REQUEST, str(error)) from None
    if not found:
        raise Problem(NOT_FOUND, visit.words("days.unknown-job"))
    ends = read_ends(visit.context.service, found)
    return visit.page("day.html", live=True, job_id=job_id, day=day, schedule_id=schedule_id, found=found, ends=ends)


def first_rows(visit: PageRequest, job_id: str = "") -> DayTable | None:
    """Return the most urgent rows, or those of a job and its followers. A page is useful without them."""
    with suppress(DtsError):
        return _days(visit).day_table("", job_id, FIRST_ROWS)
    return None


def repair_address(table: DayTable, day: str, *, of_all_jobs: bool) -> str:
    """Return the address of the plan for a column, or '' if none of its cells can be repaired."""
    column = table["days"].index(day)
    cells = [f"{row['jobId']}/{day}" for row in table["jobs"] if row["days"][column]["repairable"]]
    if not cells:
        return ""
    return "/repairs/new?" + urlencode({"day": [day] if of_all_jobs else cells}, doseq=True, safe="/")


def day_after(day: str, days: int) -> str:
    """Return the date so many days later, or earlier if `days` is negative."""
    return (date.fromisoformat(day) + timedelta(days)).isoformat()


def _days(visit: PageRequest) -> StoreDays:
    return StoreDays.on(visit.context.service)


TEMPLATE_GLOBALS = {
    "day_after": day_after,
    "first_rows_of_days": first_rows,
    "hour_bars": hour_bars,
    "look_of": look_of,
    "looks_among": looks_among,
    "repair_address": repair_address,
    "spans_of": spans_of,
}
PAGES = [
    PageRoute("GET", "/days", role_of(StoreDays.day_table), show_table),
    PageRoute("GET", "/days/<job_id>/<day>", role_of(StoreDays.day_work), show_day),
]

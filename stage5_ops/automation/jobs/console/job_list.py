"""The list of jobs and schedules, with their times, machines and last runs. Internal."""

from contextlib import suppress
from urllib.parse import urlencode

from flask import Response, request

from common.domain.errors import Rejected
from common.text.decoding import trimmed
from stage5_ops.automation.jobs.console.editor import EXAMPLE
from stage5_ops.automation.jobs.console.job import MARKS, show_job
from stage5_ops.automation.jobs.console.listing import Listing, StoreJobListing
from stage5_ops.automation.jobs.console.lookup import jobs_of
from stage5_ops.base.runs import Run
from stage5_ops.console.page_request import PageRequest

LISTED = 50
FEW = 5
"""Up to so many jobs need no search."""


def list_jobs(visit: PageRequest) -> Response:
    """Show a page of the jobs that match the search, sorted by id. Without jobs, show how to make the first."""
    # This address is older than jobs.
    if "name" in request.args:
        return show_job(visit)
    search, cursor = (trimmed(request.args.get(name, ""))[:200] for name in ("search", "cursor"))
    failing = bool(request.args.get("failing"))
    found, too_old = find_jobs(visit, cursor, search, failing, LISTED)

    def link(**changed: object) -> str:
        asked = {"search": search, "failing": int(failing)} | changed
        return f"/jobs?{urlencode({name: value for name, value in asked.items() if value})}".rstrip("?")

    return visit.page(
        "jobs.html",
        live=True,
        found=found,
        too_old=too_old,
        rows=[(row, list(map(Run.of, row["runs"]))) for row in found["jobs"]],
        search=search,
        failing=failing,
        cursor=cursor,
        link=link,
        few=FEW,
        marks=MARKS,
        example=EXAMPLE,
        counts=visit.overview()["counts"] if not found["total"] and visit.may("viewer") else {},
    )


def find_jobs(visit: PageRequest, cursor: str, search: str, failing: bool, limit: int) -> tuple[Listing, bool]:
    """Return a page, and whether it is incomplete because the task-managers have an earlier version."""
    sees_schedules = visit.may("viewer")
    if sees_schedules:
        with suppress(Rejected):
            return StoreJobListing.on(visit.context.service).jobs_and_schedules(limit, cursor, search, failing), False
    with suppress(Rejected):
        page = jobs_of(visit).jobs(limit, cursor, search, failing)
        return Listing(
            jobs=page["jobs"], cursor=page["cursor"], total=page["total"], failing=page["failing"]
        ), sees_schedules
    return Listing(jobs=[], cursor="", total=0, failing=0), True

"""The pages of repairs: their progress, and the list of earlier ones."""

from contextlib import suppress

from flask import Response, request

from common.domain.errors import DtsError
from common.features.operations.declarations import role_of
from common.text.timestamps import to_seconds
from stage4_api.api.problems import NOT_FOUND, Problem
from stage5_ops.automation.open_work.console.pages import missing_runs
from stage5_ops.automation.repairs.closing import StoreClosing
from stage5_ops.automation.repairs.closing_pages import CLOSING_PAGES
from stage5_ops.automation.repairs.documents import RepairSummary
from stage5_ops.automation.repairs.operations import StoreRepairs
from stage5_ops.automation.repairs.plan_pages import show_plan, start
from stage5_ops.console.caching_service import reset_deadline
from stage5_ops.console.page_request import FlashMessage, PageRequest, PageRoute

RECENT = 86_400
"""For how many seconds the start page shows a repair that has ended."""


def decline(visit: PageRequest) -> Response:
    """Close the work that the plan of an earlier release has shown as left out by a pause."""
    entries = filter(None, map(str.split, request.form.get("work", "").split(";")))
    note = visit.words("repairs.declined")
    answers = []
    for job_id, *work_ids in entries:
        reset_deadline()
        answers.append(StoreClosing.on(visit.context.service).close_work(job_id, work_ids, note, visit.by))
    # For a job of another project, the service answers None.
    count = sum(len(answer["closed"]) for answer in filter(None, answers))
    return visit.then("/", FlashMessage("work.closed-count", values={"n": count}))


def show(visit: PageRequest) -> Response:
    """Show the progress of a repair."""
    repair = _repairs(visit).repair(visit.path["repair_id"])
    if repair is None:
        raise Problem(NOT_FOUND, visit.words("repairs.unknown"))
    missing = missing_runs(visit) if repair["finishedAt"] else None
    return visit.page("repair.html", live=True, still_missing=sum((missing or {}).values()), repair=repair)


def stop(visit: PageRequest) -> Response:
    """Let a repair start no further run."""
    repair = _repairs(visit).stop_repair(visit.path["repair_id"], visit.by)
    if repair is None:
        raise Problem(NOT_FOUND, visit.words("repairs.unknown"))
    return visit.then(f"/repairs/{repair['repairId']}")


def list_repairs(visit: PageRequest) -> Response:
    """List the repairs, newest first."""
    return visit.page("repairs.html", live=True, repairs=_repairs(visit).repairs())


def recent_repairs(visit: PageRequest) -> list[RepairSummary]:
    """Return the repairs that are running, or else the newest one if it has ended lately."""
    found: list[RepairSummary] = []
    with suppress(DtsError):
        found = _repairs(visit).repairs() if visit.may("viewer") else []
    since = visit.context.clock.time() - RECENT
    running = [repair for repair in found if repair["state"] == "running"]
    return running or [new for new in found[:1] if to_seconds(new["finishedAt"] or new["createdAt"]) > since]


def _repairs(visit: PageRequest) -> StoreRepairs:
    return StoreRepairs.on(visit.context.service)


PAGES = [
    *CLOSING_PAGES,
    PageRoute("GET", "/repairs", role_of(StoreRepairs.repairs), list_repairs, menu="repairs"),
    PageRoute("GET", "/repairs/new", role_of(StoreRepairs.start_repair), show_plan),
    PageRoute("POST", "/repairs/new", role_of(StoreRepairs.start_repair), show_plan, tall=True),
    PageRoute("POST", "/repairs", role_of(StoreRepairs.start_repair), start, tall=True),
    PageRoute("POST", "/repairs/decline", role_of(StoreClosing.close_work), decline, tall=True),
    PageRoute("GET", "/repairs/<repair_id>", role_of(StoreRepairs.repair), show),
    PageRoute("POST", "/repairs/<repair_id>/stop", role_of(StoreRepairs.stop_repair), stop),
]

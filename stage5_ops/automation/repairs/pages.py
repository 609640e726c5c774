"""The pages of repairs: their progress, and the list of earlier ones."""

from urllib.parse import urlencode

from flask import Response

from common.features.operations.declarations import role_of
from stage4_api.api.handling.problems import NOT_FOUND, Problem
from stage5_ops.automation.open_work.console.pages import missing_runs
from stage5_ops.automation.repairs.closing_pages import CLOSING_PAGES
from stage5_ops.automation.repairs.documents import Backfill, Repair, RepairItem
from stage5_ops.automation.repairs.operations import StoreRepairs
from stage5_ops.automation.repairs.plan_pages import show_plan, start
from stage5_ops.console.page_request import PageRequest, PageRoute

MOST_SHOWN = 300
_BY_URGENCY = ("running", "failed", "skipped", "waiting", "succeeded")


def show(visit: PageRequest) -> Response:
    """Show the progress of a repair."""
    repair = _repairs(visit).repair(visit.path["repair_id"])
    if repair is None:
        raise Problem(NOT_FOUND, visit.words("repairs.unknown"))
    missing = missing_runs(visit) if repair["finishedAt"] else None
    still_missing = sum((missing or {}).values())
    backfill = repair["backfill"]
    rest = {days: _plan_address(backfill, days) for days in repair["rest"]} if backfill else {}
    shown = _shown(repair)
    return visit.page("repair.html", live=True, still_missing=still_missing, repair=repair, shown=shown, rest=rest)


def _plan_address(backfill: Backfill, days: str) -> str:
    """Return the page with the plan of the same backfill for other days."""
    first, _, last = days.partition("..")
    query = {"from": first, "until": last or first}
    if backfill["again"]:
        query["again"] = "on"
    if not backfill["followers"]:
        query["followers"] = "no"
    return f"/jobs/{backfill['jobId']}/backfill?{urlencode(query)}#missing"


def _shown(repair: Repair) -> list[RepairItem]:
    """Return all items in their order, or of a long backfill those that matter most."""
    items = repair["items"]
    by_urgency = sorted(range(len(items)), key=lambda position: _BY_URGENCY.index(items[position]["state"]))
    return [items[position] for position in sorted(by_urgency[:MOST_SHOWN])]


def stop(visit: PageRequest) -> Response:
    """Let a repair start no further run."""
    repair = _repairs(visit).stop_repair(visit.path["repair_id"], visit.by)
    if repair is None:
        raise Problem(NOT_FOUND, visit.words("repairs.unknown"))
    return visit.then(f"/repairs/{repair['repairId']}")


def list_repairs(visit: PageRequest) -> Response:
    """List the repairs, newest first."""
    return visit.page("repairs.html", live=True, repairs=_repairs(visit).repairs())


def _repairs(visit: PageRequest) -> StoreRepairs:
    return StoreRepairs.on(visit.context.service)


PAGES = [
    *CLOSING_PAGES,
    PageRoute("GET", "/repairs", role_of(StoreRepairs.repairs), list_repairs, menu="repairs"),
    PageRoute("GET", "/repairs/new", role_of(StoreRepairs.start_repair), show_plan),
    PageRoute("POST", "/repairs", role_of(StoreRepairs.start_repair), start, tall=True),
    PageRoute("GET", "/repairs/<repair_id>", role_of(StoreRepairs.repair), show),
    PageRoute("POST", "/repairs/<repair_id>/stop", role_of(StoreRepairs.stop_repair), stop),
]

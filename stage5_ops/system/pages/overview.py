"""The overview: what waits and runs, what failed in the last day, charts, the next runs, and the cluster."""

from collections.abc import Callable
from typing import TypeVar

from flask import Response, request

from common.domain.errors import DtsError
from common.domain.overview import Destination, Minute
from common.domain.status import Status
from common.service.operations import role_of
from common.service.store_service import StoreService
from stage5_ops.console.page_request import PageRequest, PageRoute
from stage5_ops.console.task_summary import last_line
from stage5_ops.system.pages.charts import chart

T = TypeVar("T")
FAILURES, RUNS = 12, 6
DAY = 86_400


def overview(visit: PageRequest) -> Response:
    """Show the page at `/overview`."""
    seen, now = visit.overview(), visit.context.clock.time()
    service, hours = visit.context.service, 24 if request.args.get("hours") == "24" else 1
    activity = _optional(service.activity) or {"minutes": [], "upcoming": []}
    minutes, agents = activity["minutes"], seen["agents"]
    live = [one for one in agents if one["state"] != "gone"]
    return visit.page(
        "overview.html",
        live=True,
        seen=seen,
        hours=hours,
        failures=_optional(lambda: service.recent_failures(DAY, FAILURES)),
        failing=_optional(lambda: service.find_schedules("", True, FAILURES, "")),
        day=DAY,
        last_line=last_line,
        upcoming=activity["upcoming"][:RUNS],
        last=minutes[-1] if minutes and now - minutes[-1]["at"] < 180 else None,
        pace=chart(minutes, now, hours, _finished, _failed),
        depth=chart(minutes, now, hours, lambda one: one["PENDING"], lambda one: one["RUNNING"]),
        finished=_finished,
        agents={
            "live": sum(one["state"] == "live" for one in live),
            "away": sum(one["state"] == "gone" and not one.get("stopped") for one in agents),
            "shut": sum(one["state"] != "live" for one in live),
            "slots": sum(one["slots"] or 0 for one in live),
            "holds": sum(one["holds"] for one in live),
        },
        lag=None if seen["traffic"] is None else sum(one["waiting"] for one in live_destinations(seen["traffic"])),
    )


def _optional(read: Callable[[], T]) -> T | None:
    try:
        return read()
    except DtsError:
        # Task-managers of an earlier version don't have it.
        return None


def _finished(minute: Minute) -> float:
    return float(sum(minute[status] for status in Status if status.final) / 60)


def _failed(minute: Minute) -> float:
    return float(minute["FAILED"] / 60)


def live_destinations(traffic: list[Destination]) -> list[Destination]:
    """Return the destinations without dead-letter queues, which nobody reads automatically."""
    return [one for one in traffic if not one["name"].endswith((".dlq", ":dead"))]


PAGES = [PageRoute("GET", "/overview", role_of(StoreService.overview), overview)]

"""The page about the system itself: load, processes, health of the servers, and message bus."""

from collections.abc import Sequence
from contextlib import suppress

from flask import Response, request

from common.domain.errors import DtsError
from common.domain.status import Status
from common.features.operations.declarations import role_of
from common.features.queries.overview import Agent, Destination, Minute
from common.service.store_service import StoreService
from stage5_ops.console.caching_service import stale
from stage5_ops.console.page_request import PageRequest, PageRoute
from stage5_ops.system.pages.charts import chart

BOARDS = ("overview", "scheduling", "agents", "api")
"""The dashboards in stage5_ops/monitoring/dashboards."""


def show_system(visit: PageRequest) -> Response:
    """Show firing alerts, the health of the servers, schedulers, task-managers and APIs, and the message bus."""
    seen, old = visit.overview(), stale()
    why = old.why if old else visit.console.access.why_token_file_is_unreadable()
    firing, prometheus = visit.console.alerts.latest() if visit.console.alerts else (None, None)
    own, grafana = visit.console.settings.api, visit.console.settings.grafana_url.rstrip("/")
    boards = BOARDS if grafana else ()
    now, hours = visit.context.clock.time(), 24 if request.args.get("hours") == "24" else 1
    minutes: Sequence[Minute] = ()
    # This page must open when little else works.
    with suppress(DtsError):
        minutes = visit.context.service.activity()["minutes"]
    return visit.page(
        "system.html",
        live=True,
        seen=seen,
        own=own,
        why=why,
        firing=firing,
        prometheus=prometheus,
        grafana=grafana,
        boards=boards,
        hours=hours,
        rate=_finished(minutes[-1]) if minutes and now - minutes[-1]["at"] < 180 else 0,
        pace=chart(minutes, now, hours, _finished, _failed),
        depth=chart(minutes, now, hours, lambda one: one["PENDING"], lambda one: one["RUNNING"]),
        agents=_capacity(seen["agents"]),
        lag=None
        if seen["traffic"] is None
        else sum(destination["waiting"] for destination in live_destinations(seen["traffic"])),
    )


def _capacity(agents: Sequence[Agent]) -> dict[str, int]:
    live = [agent for agent in agents if agent["state"] != "gone"]
    return {
        "live": sum(agent["state"] == "live" for agent in live),
        "away": sum(agent["state"] == "gone" and not agent.get("stopped") for agent in agents),
        "shut": sum(agent["state"] != "live" for agent in live),
        "slots": sum(agent["slots"] or 0 for agent in live),
        "holds": sum(agent["holds"] for agent in live),
    }


def _finished(minute: Minute) -> float:
    return float(sum(minute[status] for status in Status if status.final) / 60)


def _failed(minute: Minute) -> float:
    return float(minute["FAILED"] / 60)


def live_destinations(traffic: list[Destination]) -> list[Destination]:
    """Return the destinations without dead-letter queues, which nobody reads automatically."""
    return [destination for destination in traffic if not destination["name"].endswith((".dlq", ":dead"))]


PAGES = [
    PageRoute("GET", "/system", role_of(StoreService.overview), show_system),
]

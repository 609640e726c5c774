"""The page about the system itself: processes, health of the servers, and message bus."""

from flask import Response

from common.service.operations import role_of
from common.service.store_service import StoreService
from stage5_ops.console.caching_service import stale
from stage5_ops.console.page_request import PageRequest, PageRoute

BOARDS = ("overview", "scheduling", "agents", "api")
"""The dashboards in stage5_ops/monitoring/dashboards."""


def show_system(visit: PageRequest) -> Response:
    """Show firing alerts, the health of the servers, schedulers, task-managers and APIs, and the message bus."""
    seen, old = visit.overview(), stale()
    why = old.why if old else visit.console.access.unread()
    firing, prometheus = visit.console.alerts.latest() if visit.console.alerts else (None, None)
    own, grafana = visit.console.settings.api, visit.console.settings.grafana_url.rstrip("/")
    boards = BOARDS if grafana else ()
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
    )


PAGES = [
    PageRoute("GET", "/system", role_of(StoreService.overview), show_system),
    PageRoute("GET", "/bus", role_of(StoreService.overview), show_system),
]

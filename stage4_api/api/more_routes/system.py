"""Routes for health checks, and the number of tasks in each status."""

from common.service.store_service import StoreService
from stage4_api.api.handling import models
from stage4_api.api.handling.operation_routes import plain_route
from stage4_api.api.handling.problems import NOT_READY, Problem
from stage4_api.api.handling.routes import Context, Reply, Request, ResponseSpec, Route


def healthz(_context: Context, _request: Request) -> Reply:
    """Check whether this process is alive. If it does not answer, restart it."""
    return Reply({"status": "ok"})


def readyz(context: Context, _request: Request) -> Reply:
    """Check whether this process can serve requests now. If not, use another one."""
    check_ready(context)
    return Reply({"status": "ok"})


def check_ready(context: Context) -> None:
    """Raise Problem unless this process can serve requests now."""
    if context.leaving.is_set() or context.stopping.is_set():
        raise Problem(NOT_READY, "it is stopping")
    if why := context.ready():
        raise Problem(NOT_READY, why)


counts = plain_route(
    StoreService.counts, ResponseSpec("The counts.", models.Counts), lambda found, _: {"counts": dict(found)}
)
ROUTES = [
    Route(
        method="GET",
        path="/healthz",
        role=None,
        handler=healthz,
        answers={200: ResponseSpec("It is alive.", models.Health)},
    ),
    Route(
        method="GET",
        path="/readyz",
        role=None,
        handler=readyz,
        answers={200: ResponseSpec("It is ready.", models.Health)},
        problems=(NOT_READY,),
    ),
    counts,
]

"""ApiProcess: a task-api. It uses the registry and the task-managers, but not the store."""

import logging
from collections.abc import Callable

from common.domain.errors import Unavailable
from common.process.service import Service
from common.service.tasks import TaskService
from common.startup.member import RegisteredProcess
from common.startup.resources import Resources
from stage4_api.api.serving.server import ApiServer

log = logging.getLogger("dts.api")


class ApiProcess(RegisteredProcess):
    """A process that keeps serving until load balancers have stopped using it; see running.Drainable."""

    def __init__(self, resources: Resources, server: ApiServer, *first: Service) -> None:
        """The services in `first` are started before the server and stopped after it."""
        super().__init__(resources, "api", [*first, server], f"serves {server.url}", url=server.url)
        self._server = server

    def leave(self, pause: Callable[[float], bool]) -> None:
        """Answer /readyz with 503, and keep serving for DTS_API_DRAIN seconds, so that load balancers notice."""
        drain = self.resources.settings.api_drain
        if drain:
            self._server.leave()
            log.info("serving for another %g s, so that load balancers can choose another API", drain)
            pause(drain)

    def abandon(self) -> None:
        # After a real crash, the kernel would close the listener.
        self.end()


def why_not_ready(service: TaskService) -> str:
    """Return why requests can't be served now, or '' if they can.

    The reason is that no task-manager answers, or that the store is unavailable.
    """
    try:
        service.counts()
    except Unavailable as error:
        return str(error)
    return ""

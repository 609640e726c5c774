"""SimulatedApiServer: answers the requests of simulated clients in place of the HTTP server of an API."""

from typing import Any

from common.domain.errors import DtsError
from common.process.service import Service
from dts_simulation.joined import SimulatedGateway
from dts_simulation.rpc import OF_AGENTS, RpcRouter


class SimulatedApiServer(Service):
    """Answers requests by calling the methods of the service behind the API."""

    name = "api"

    def __init__(self, service: Any, exchange: RpcRouter, name: str) -> None:
        self._service, self._exchange = service, exchange
        self.url = name
        self.gateway: SimulatedGateway | None = None

    def step(self) -> float:
        self._exchange.offer(self.url, self._answer)
        return 1.0

    def leave(self) -> None:
        self._exchange.withdraw(self.url)

    def close(self) -> None:
        if self.gateway:
            self.gateway.polls.stop()
        self._exchange.withdraw(self.url)

    def _answer(self, method: str, arguments: Any) -> Any:
        if self.gateway and method.startswith(OF_AGENTS):
            return self.gateway.answer(method, *arguments)
        try:
            return getattr(self._service, method)(*arguments)
        except DtsError as error:
            return error

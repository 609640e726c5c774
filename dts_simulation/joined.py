"""The way from a joined agent to the gateway of an API. It replaces HTTP; client and gateway are the real ones."""

import json
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from common.clock import Clock
from common.domain.errors import Unanswered, Unavailable
from common.service.tasks import TaskService
from dts_simulation.rpc import LATE, RpcRouter
from dts_simulation.threads import Event, FakeThreading, now, process
from stage5_ops.agents.gateway.api.load import Load
from stage5_ops.agents.gateway.api.polls import LongPolls
from stage5_ops.agents.gateway.api.request_queue import AgentRequest, RequestQueue
from stage5_ops.agents.gateway.api.wakeups import WakeupReader
from stage5_ops.agents.gateway.endpoints import Endpoints, Outcome
from stage5_ops.agents.gateway.operations import Gateway
from stage5_ops.agents.joined.http import Response
from stage5_ops.base.agent_api.calls import CALLS
from stage5_ops.base.agent_api.errors import ERRORS, Refused
from stage5_ops.base.agent_api.protocol import POLL, credential_hash


class SimulatedGateway:
    """Answers agents in place of the WSGI middleware. Its `services` must run beside it."""

    def __init__(self, service: TaskService, lease: float, clock: Clock) -> None:
        self._queue = RequestQueue(Endpoints(service, lease), Load(clock), lambda: len(self.polls), clock)
        self.polls: LongPolls = LongPolls(self._queue.add, clock, most=100)
        self.services = [WakeupReader(Gateway.on(service).agent_wakeups, self.polls), self.polls]

    def answer(self, path: str, agent: str, credential: str, body: bytes) -> Response:
        outcomes: list[Outcome] = []
        answered = Event()

        def collect(outcome: Outcome) -> None:
            outcomes.append(outcome)
            answered.set()

        add = self.polls.add if path == POLL.path else self._queue.add
        try:
            add(AgentRequest(CALLS[path], agent, credential_hash(credential), body, collect))
        except (Refused, Unavailable) as error:
            collect(error)
        answered.wait()
        (outcome,) = outcomes
        if isinstance(outcome, bytes):
            return Response(200, outcome)
        return _problem(outcome.code if isinstance(outcome, Refused) else "UNAVAILABLE", outcome)


def _problem(code: str, error: Exception) -> Response:
    return Response(ERRORS[code][0], json.dumps({"code": code, "detail": str(error)}).encode())


class SimulatedConnection:
    """A Connection to any of the APIs, as through a load balancer. Unlike those of RPC, its answers can be late."""

    name = "the server"

    def __init__(self, exchange: RpcRouter, apis: Sequence[str], credential: str) -> None:
        self._exchange, self._apis, self._credential = exchange, apis, credential
        self._closed, self._over = False, Event()

    def send(self, path: str, body: bytes, timeout: float) -> Response:
        found: list[Response | Unavailable] = []
        self._over = over = Event()
        if not self._closed:
            # In its own thread, so that `close` can end the wait.
            ask = partial(self._exchange_once, path, body, timeout)
            FakeThreading.Thread(target=_collect, args=[ask, found, over]).start()
            over.wait()
        outcome = found[0] if found else Unavailable("the connection is closed")
        if isinstance(outcome, Unavailable):
            raise outcome
        return outcome

    def close(self) -> None:
        self._closed = True
        self._over.set()

    def _exchange_once(self, path: str, body: bytes, timeout: float) -> Response:
        loop, network, agent = now.loop, self._exchange.network, process().name
        api, end = loop.random.choice(self._apis), loop.now + timeout
        try:
            response: Response = self._exchange.ask(api, path, (agent, self._credential, body), timeout)
            if (api, agent) in network.cut:
                raise EOFError
        except EOFError, TimeoutError:
            if (api, agent) in network.cut and loop.random.random() < 0.5:
                # The packets are dropped, so only the time limit ends the wait.
                loop.sleep(max(0.0, end - loop.now))
            raise Unanswered(f"{self.name} has not answered") from None
        if loop.random.random() < network.faults.late + network.faults.slow:
            # An answer that trickles in can take longer than the time limit.
            loop.sleep(loop.random.random() ** 2 * LATE)
        return response


def _collect(ask: Callable[[], Any], found: list[Any], over: Event) -> None:
    try:
        found.append(ask())
    except Unavailable as error:
        found.append(error)
    over.set()

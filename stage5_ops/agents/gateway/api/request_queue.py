"""RequestQueue: holds the requests of agents without threads, and passes them to task-managers in batches."""

import logging
import threading
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from common.clock import Clock
from common.domain.errors import Unavailable
from common.domain.tracing import Caller, called_by
from stage5_ops.agents.gateway.api.batcher import Batcher, Pace, Queued
from stage5_ops.agents.gateway.api.load import LATE, Load, Priority
from stage5_ops.agents.gateway.endpoints import Endpoints, Outcome
from stage5_ops.base.agent_api import protocol
from stage5_ops.base.agent_api.capacity import MOST_AGENTS
from stage5_ops.base.agent_api.errors import Overloaded, Refused
from stage5_ops.base.agent_api.protocol import Call

log = logging.getLogger("dts.gateway")

TURN_WITHIN = 3.0
"""How many seconds a request waits for its call to a task-manager. A renewal must be answered within six."""
MOST_QUEUED = 2 * MOST_AGENTS
"""How many requests of one kind may wait."""
SPACING_FOR_AGENT = 0.00005
LONGEST_SPACING = 0.05
"""Calls of one kind are SPACING_FOR_AGENT seconds apart for each agent, but at most so many. That fills the batches."""
TOO_SLOW = "the server is overloaded, or its task-managers answer too slowly; see `dts status`"


@dataclass(frozen=True, slots=True)
class Handling:
    """How the requests of one kind are served."""

    priority: Priority
    calls: int
    """How many calls run at once. At least two, so that a frozen task-manager does not hold up all."""
    batch: int


HANDLING: dict[Call[Any, Any], Handling] = {
    protocol.LEASE: Handling(Priority.RESULTS, 2, 100),
    protocol.RENEW: Handling(Priority.RESULTS, 3, 500),
    protocol.RELEASE: Handling(Priority.RESULTS, 2, 100),
    protocol.REPORT: Handling(Priority.RESULTS, 2, 200),
    protocol.POLL: Handling(Priority.STARTS, 2, 200),
    protocol.START: Handling(Priority.STARTS, 2, 100),
    protocol.OUTPUT: Handling(Priority.OUTPUT, 2, 200),
}
TRANSFERS = Handling(Priority.STARTS, 8, 1)
"""All other requests. They can be large and wait for the archive, so their times say nothing about the load."""


@dataclass(frozen=True, slots=True)
class AgentRequest:
    """A request whose body has arrived."""

    call: Call[Any, Any]
    agent: str
    credential_hash: str
    body: bytes = field(repr=False)
    answer: Callable[[Outcome], None]
    """Is called once, in any thread. It must not block."""
    exposed: bool = False
    """Whether others can read the answer on the network."""
    client_has_left: Callable[[], bool] = lambda: False


class RequestQueue:
    """Each kind of request has its own queue and threads, so a renewal never waits behind output. Thread-safe."""

    def __init__(self, endpoints: Endpoints, load: Load, agents: Callable[[], int], clock: Clock) -> None:
        """`agents` returns how many agents use this task-api."""
        self._endpoints = endpoints
        self._load = load
        self._agents = agents
        self._clock = clock
        self._lock = threading.Lock()
        self._batchers: dict[tuple[str, bool], Batcher[AgentRequest]] = {}

    def add(self, request: AgentRequest) -> None:
        """Never blocks. The request is refused at once if it can't be served in time."""
        batcher = self._batcher_for(request)
        if len(batcher) >= MOST_QUEUED or batcher.longest_wait() > 0.8 * TURN_WITHIN:
            request.answer(Overloaded(TOO_SLOW))
        else:
            batcher.add(request, len(request.body))

    def stop(self) -> None:
        """Let its threads end when they have no work."""
        with self._lock:
            for batcher in self._batchers.values():
                batcher.stop()

    def _batcher_for(self, request: AgentRequest) -> Batcher[AgentRequest]:
        # Exposed requests get no secrets, so they share no call with the others.
        kind = (request.call.name, request.exposed)
        with self._lock:
            if kind not in self._batchers:
                handling = HANDLING.get(request.call, TRANSFERS)
                pace = Pace(handling.calls, handling.batch, self._spacing, partial(self._load.delay, handling.priority))
                serve = partial(self._serve, handling)
                self._batchers[kind] = Batcher(f"agents-{request.call.name}", serve, pace, self._clock)
            return self._batchers[kind]

    def _spacing(self) -> float:
        return min(LONGEST_SPACING, SPACING_FOR_AGENT * self._agents())

    def _serve(self, handling: Handling, batch: Sequence[Queued[AgentRequest]]) -> None:
        now = self._clock.monotonic()
        if handling is not TRANSFERS:
            given_way = self._load.delay(handling.priority)
            self._load.record(handling.priority, now - batch[0].since - given_way)
        requests = []
        for queued in batch:
            waited = now - queued.since
            abandoned = waited > LATE and queued.item.client_has_left()
            if abandoned or waited > TURN_WITHIN:
                queued.item.answer(Overloaded(TOO_SLOW))
            else:
                requests.append(queued.item)
        if requests:
            for request, outcome in zip(requests, self._call(requests), strict=True):
                request.answer(outcome)

    def _call(self, requests: Sequence[AgentRequest]) -> Sequence[Outcome]:
        first = requests[0]
        sent = [(request.credential_hash, request.body) for request in requests]
        try:
            with called_by(Caller(admin=False, exposed=first.exposed)):
                return self._endpoints.answer_all(first.call.path, sent)
        except Unavailable as error:
            return [error] * len(requests)
        except Exception:
            log.exception("a request of an agent failed with an unexpected error")
            return [Refused("INTERNAL", "see the log of the server")] * len(requests)

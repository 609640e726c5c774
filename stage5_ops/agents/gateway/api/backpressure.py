"""Backpressure: a task-api that is behind answers batches of submissions late, so their senders slow down.

It does not refuse them with Retry-After, because dts_client gives up after four tries, and curl after one.
"""

import threading
from collections.abc import Callable

from flask import Response, g, request

from common.domain.errors import DtsError
from common.domain.status import Status
from common.features.stage5.output_pace import SMALL_FLEET
from stage4_api.api.handling.routes import Context
from stage5_ops.agents.gateway.api.load import Load
from stage5_ops.agents.presence.store import OVERLOAD_ENDS_AFTER

ENDPOINT = "POST /api/v1/tasks:batch"
SECONDS_FOR_NEW_TASK = 0.008
"""A full batch takes at most 8 s. With several APIs, dts_client tries the next one after 15 s."""
SECONDS_FOR_PENDING_TASK = 0.003
"""The answer must arrive before the agents run out of work."""
LONGEST_FOR_OTHER_CLIENTS = 3.0
"""Some HTTP libraries wait only five seconds."""
MOST_HELD = 100
"""Each held answer keeps a thread. Further ones are sent at once."""


class Backpressure:
    """While an answer is held, its tasks are stored and can start, and it keeps no worker. Thread-safe."""

    def __init__(self, context: Context, load: Load, agents: Callable[[], int]) -> None:
        """`agents` returns how many agents use this task-api."""
        self._context = context
        self._load = load
        self._agents = agents
        self._slots = threading.BoundedSemaphore(MOST_HELD)

    def before_request(self) -> None:
        g.received_at = self._context.clock.monotonic()

    def after_request(self, response: Response) -> Response:
        if self._is_behind() and request.endpoint == ENDPOINT and response.status_code == 200:
            tasks = len(response.get_json()["results"])
            # dts_client sends a single task as a batch, too.
            if tasks > 1:
                self._hold(self._seconds_left(tasks))
        return response

    def _is_behind(self) -> bool:
        # `is_overloaded` is often false on a saturated server: the limit on starts keeps most waits below a second.
        # In a small fleet, late requests only show a slow or busy machine.
        return self._agents() > SMALL_FLEET and self._load.was_late(OVERLOAD_ENDS_AFTER)

    def _seconds_left(self, tasks: int) -> float:
        """Return how long to hold the answer. The time that the request has already taken counts."""
        longest = tasks * SECONDS_FOR_NEW_TASK
        if request.headers.get("User-Agent") != "dts-client":
            longest = min(longest, LONGEST_FOR_OTHER_CLIENTS)
        if self._elapsed() >= longest:
            return 0.0
        try:
            backlog = self._context.service.counts()[Status.PENDING] - tasks
        except DtsError:
            # The tasks are stored, so the request must not fail.
            return 0.0
        return min(longest, backlog * SECONDS_FOR_PENDING_TASK) - self._elapsed()

    def _elapsed(self) -> float:
        return self._context.clock.monotonic() - float(g.received_at)

    def _hold(self, seconds: float) -> None:
        if seconds <= 0 or not self._slots.acquire(blocking=False):
            return
        try:
            self._context.clock.wait(self._context.stopping, seconds)
        finally:
            self._slots.release()

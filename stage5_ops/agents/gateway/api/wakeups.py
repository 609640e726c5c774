"""WakeupReader: wakes the polls of agents for which a scheduler has news."""

import logging
from collections.abc import Callable

from common.domain.errors import DtsError
from common.process.service import Service
from stage5_ops.agents.gateway.api.polls import LongPolls

log = logging.getLogger("dts.gateway")

LISTEN = 1.0
"""How long one step waits for wake-ups, in seconds. It is short, so that the process can stop soon."""
AGAIN = 0.2
"""Seconds before task-managers are asked again after an error."""

WakeupSource = Callable[[str, float], tuple[str, list[str]]]
"""Gateway.agent_wakeups."""


class WakeupReader(Service):
    """One thread asks for the wake-ups of all agents."""

    name = "polls"

    def __init__(self, wakeups: WakeupSource, polls: LongPolls) -> None:
        self._wakeups = wakeups
        self._polls = polls
        self._cursor = ""

    def step(self) -> float:
        try:
            cursor, agents = self._wakeups(self._cursor, LISTEN)
        except DtsError as error:
            # /readyz and the requests themselves report this. The next store may have other cursors.
            log.debug("no wake-ups for agents: %s", error)
            if self._cursor:
                # If this server is cut off from the store, the polls fail, and their agents go to another server.
                self._polls.wake(None)
            self._cursor = ""
            return AGAIN
        # Without a cursor, any wake-up may have been missed.
        self._polls.wake(agents if self._cursor else None)
        self._cursor = cursor
        return 0

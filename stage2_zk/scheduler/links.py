"""Links: finds out whether a scheduler reaches the servers that it needs for its work.

ZooKeeper only knows whether a scheduler reaches ZooKeeper. A leader that has lost Redis would stay the leader and
schedule nothing, while a healthy scheduler stands by.
"""

import logging
from collections.abc import Callable
from functools import partial

from common.clock import Clock
from common.domain.errors import Unavailable, Unready
from common.process.service import Service
from common.redis_client.when_full import write_nothing
from common.startup.resources import Resources

log = logging.getLogger("dts.links")

REDIS = "Redis"
CHECK_INTERVAL = 2.0
"""Seconds between two requests to a server."""
LOST_AFTER = 5.0
"""A server is lost so many seconds after a failed request, unless a later request has succeeded."""


class LinkCheck(Service):
    """Asks one server again and again. `ask` raises Unavailable. Other threads may read the result."""

    def __init__(self, server: str, ask: Callable[[], object], clock: Clock) -> None:
        """Set up a periodic check of the server named `server`. `ask` sends a test request, or raises Unavailable."""
        self.name = f"link-{server.lower()}"
        self.server = server
        self.has_answered = False
        """Whether the last request has succeeded. It is False until the first one has."""
        self.error = ""
        """Why the last request has failed, or ''."""
        self.refusal = ""
        """The same as `error` if the server was reached and has refused the request, otherwise ''."""
        self._ask = ask
        self._clock = clock
        self._first_failure_at = 0.0

    def step(self) -> float:
        """Send one test request to the server, and record the outcome. Logs only when an outage begins or ends."""
        try:
            self._ask()
        except Unavailable as error:
            if not self.error:
                self._first_failure_at = self._clock.monotonic()
                log.warning("can't reach %s: %s", self.server, error)
            self.has_answered = False
            self.error = str(error)
            self.refusal = self.error if isinstance(error, Unready) else ""
        else:
            if self.error:
                log.info("reconnected to %s", self.server)
            self.has_answered = True
            self.error = ""
            self.refusal = ""
        return CHECK_INTERVAL

    def is_lost(self) -> bool:
        return bool(self.error) and self._clock.monotonic() - self._first_failure_at >= LOST_AFTER


class Links:
    """The checks of one process. The caller runs `services`."""

    def __init__(self, resources: Resources) -> None:
        """Set up the checks of the connections that a scheduler needs in order to lead."""
        self.checks: list[LinkCheck] = []
        # If the election is in Redis itself, a leader without Redis loses its term anyway.
        is_election_outside_redis = resources.settings.zookeeper or resources.settings.registry
        if is_election_outside_redis:
            client_without_retries = resources.redis(repeats=0)
            # The test request is a write, because an address that leads to a replica would still answer a read.
            ask = partial(write_nothing, client_without_retries, resources.keys.namespace)
            self.checks.append(LinkCheck(REDIS, ask, resources.clock))
        self.services: list[Service] = [*self.checks]

    def may_work(self) -> bool:
        """Return whether this process reaches what it needs. Never blocks."""
        return not any(check.is_lost() for check in self.checks)

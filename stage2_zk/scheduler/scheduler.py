"""Scheduler: runs for election, and runs its services while it leads.

This is `main` of tiny/scheduler.py: `campaign` takes the lock, and `_lead` is the block that runs while the lock is
held. Unlike in the tiny version, a term can end.
"""

import logging
from collections.abc import Callable, Sequence

from common.clock import Clock
from common.contracts import Closing, Registry
from common.domain.term import Term
from common.process.service import Service, ServiceHealth, ServiceHost

log = logging.getLogger("dts.scheduler")

SCHEDULER_ELECTION = "scheduler"
TERM_CHECK_INTERVAL = 10.0
"""Seconds between two checks whether the term is over. The end of a term also wakes the leader at once."""


class Scheduler(Service):
    """Leads while it is elected, and does nothing while another scheduler leads.

    `leader_services` creates the services of one term, which are stopped when the term ends. If one of them still
    sends a command, the store refuses it: each command carries the term's epoch, and the store has the newest one.
    """

    name = "scheduler"

    def __init__(
        self,
        registry: Registry,
        name: str,
        leader_services: Callable[[Term], Sequence[Service]],
        clock: Clock,
        health: list[ServiceHealth] | None = None,
    ) -> None:
        self._registry = registry
        self._name = name
        self._leader_services = leader_services
        self._clock = clock
        self._health = health
        self._campaign: Closing | None = None

    def step(self) -> float:
        if self._campaign is None:
            # The campaign runs in the background, and calls `_lead` for each term. Later steps have nothing to do.
            self._campaign = self._registry.campaign(SCHEDULER_ELECTION, self._name, self._lead)
        return 60.0

    def close(self) -> None:
        """Stop leading, and release the leadership. Blocks until that is done."""
        if self._campaign:
            self._campaign.close()

    def _lead(self, term: Term) -> None:
        """Run the leader's services until the term ends. Blocks for the whole term."""
        log_fields = {"scheduler": self._name, "epoch": term.epoch}
        log.info("leading", extra=log_fields)
        host = ServiceHost(self._leader_services(term), self._clock, self._health)
        host.start()
        while not self._clock.wait(term.lost, TERM_CHECK_INTERVAL):
            pass
        # First end all loops, because another scheduler may lead already. Then close their resources.
        host.abandon()
        host.stop()
        log.info("stepped down: %s", term.why or "the term is over", extra=log_fields)

"""Scheduler: runs for election, and runs its services while it leads.

This is `main` of tiny/scheduler.py: `campaign` takes the lock, and `_lead` is the block that runs while the lock is
held. That time is a term, and its number is the epoch. Unlike in the tiny version, a term can end.
"""

import logging
import threading
from collections.abc import Callable, Sequence

from common.clock import Clock
from common.contracts import Closeable, Registry
from common.domain.term import Term
from common.process.service import SLEEP_UNTIL_WOKEN, Service, ServiceHealth, ServiceHost

log = logging.getLogger("dts.scheduler")

SCHEDULER_ELECTION = "scheduler"
TERM_CHECK_INTERVAL = 10.0
"""Seconds between two checks whether the term is over. The end of a term also wakes the leader at once."""
MAY_LEAD_INTERVAL = 1.0
"""Seconds between two calls of `may_lead`."""


class Scheduler(Service):
    """Leads while it is elected, and does nothing while another scheduler leads.

    `leader_services` creates the services of one term, which are stopped when the term ends. If one of them still
    sends a command, the store refuses it: each command carries the term's epoch, and the store has the newest one.

    If `may_lead` is given, the scheduler takes part in the election only while that returns True.
    """

    name = "scheduler"

    def __init__(
        self,
        registry: Registry,
        name: str,
        leader_services: Callable[[Term], Sequence[Service]],
        clock: Clock,
        health: list[ServiceHealth] | None = None,
        *,
        may_lead: Callable[[], bool] | None = None,
    ) -> None:
        self._registry = registry
        self._name = name
        self._leader_services = leader_services
        self._clock = clock
        self._health = health
        self._may_lead = may_lead
        self._campaign: Closeable | None = None
        self._one_term_at_a_time = threading.Lock()

    def step(self) -> float:
        """Take part in the leader election while this scheduler may lead, and leave the election while it may not."""
        may_lead = self._may_lead is None or self._may_lead()
        if may_lead and self._campaign is None:
            # The campaign runs in the background, and calls the given function for each term that it wins.
            self._campaign = self._registry.campaign(SCHEDULER_ELECTION, self._name, self._lead_after_last_term)
        elif not may_lead and self._campaign:
            log.warning("left the election until its connections are restored", extra={"scheduler": self._name})
            self.close()
        # Without a `_may_lead` check, nothing can change, so no further step is needed.
        return MAY_LEAD_INTERVAL if self._may_lead else SLEEP_UNTIL_WOKEN

    def close(self) -> None:
        """Stop leading, and release the leadership. Blocks until that is done."""
        if self._campaign:
            self._campaign.close()
        self._campaign = None

    def _lead_after_last_term(self, term: Term) -> None:
        """Lead for this term, but only after the services of this scheduler's previous term have stopped.

        They may still wait for a server that doesn't answer, and all terms share the same connections.
        """
        with self._one_term_at_a_time:
            self._lead(term)

    def _lead(self, term: Term) -> None:
        """Run the leader's services until the term ends. Blocks for the whole term."""
        log_fields = {"scheduler": self._name, "epoch": term.epoch}
        log.info("leading", extra=log_fields)
        host = ServiceHost(self._leader_services(term), self._clock, self._health)
        host.start()
        while not self._clock.wait(term.lost, TERM_CHECK_INTERVAL):
            pass  # the services work in their own threads, until the event `term.lost` is set
        # First end all loops, because another scheduler may lead already. Then close their resources.
        host.abandon()
        host.stop()
        log.info("stepped down: %s", term.why or "the term is over", extra=log_fields)

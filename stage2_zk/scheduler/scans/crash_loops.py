"""CrashLoopScan: puts agents that crash again and again into quarantine."""

import logging
from collections import defaultdict, deque
from collections.abc import Callable, Sequence

from common.clock import Clock
from common.contracts import Candidate
from common.domain.term import Term
from common.process.service import Service
from common.store.tasks import TaskStore

log = logging.getLogger("dts.scans")

EVERY = 0.5
"""Seconds between two checks."""
BOOTS, WITHIN = 4, 60.0
"""An agent that restarts BOOTS times within WITHIN seconds is in a crash loop."""
QUARANTINE_FOR = 60.0
"""Seconds of quarantine; `dts agent resume` ends it sooner."""


class CrashLoopScan(Service):
    """Counts the restarts of each agent, and quarantines an agent that is in a crash loop.

    The cause of the crashes may be a task or a broken machine. A boot does not count if its lease has the field
    `lapsedAt`, with which stage 5 notes that the boot before could not renew its lease.
    """

    name = "crashing"

    def __init__(
        self, store: TaskStore, term: Term, *, agents: Callable[[], Sequence[Candidate]], clock: Clock
    ) -> None:
        self._store, self._term, self._agents, self._clock = store, term, agents, clock
        self._boots: dict[str, str] = {}
        self._changes: defaultdict[str, deque[float]] = defaultdict(deque)

    def step(self) -> float:
        now = self._clock.monotonic()
        for one in self._agents():
            if self._boots.setdefault(one.agent, one.boot) != one.boot:
                self._boots[one.agent] = one.boot
                if "lapsedAt" not in self._store.leases([one.agent])[one.agent]:
                    self._note(one.agent, now)
        return EVERY

    def _note(self, agent: str, now: float) -> None:
        changes = self._changes[agent]
        changes.append(now)
        while changes[0] < now - WITHIN:
            changes.popleft()
        if len(changes) >= BOOTS:
            self._store.quarantine(agent, QUARANTINE_FOR, self._term.leader)
            log.warning(
                "%s gets no tasks for %g s: it restarted %d times within %g s",
                agent,
                QUARANTINE_FOR,
                len(changes),
                WITHIN,
            )
            changes.clear()

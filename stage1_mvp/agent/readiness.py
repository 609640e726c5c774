"""Readiness: checks that the agent can start tasks, and stores the reason in its lease if it can't. Internal."""

import logging
import threading
from collections.abc import Callable

from common.process.service import Service, next_tick
from stage1_mvp.agent.safety.lease import LeaseStore

log = logging.getLogger("dts.agent")

EVERY, SOON = 1.0, 0.05
"""Seconds between two checks: EVERY normally, and SOON while the result of a check is not known yet."""

Check = Callable[[], str | None]
"""A function that returns why the agent can't start tasks. It returns '' if the agent can, and None if that is not
known yet.
"""


class Readiness(Service):
    """Runs the agent's checks, and logs `ready` when all of them pass.

    An agent that is not ready takes no tasks, and schedulers assign none to it.

    Add the `checks` of a stage before the service starts. The event `checked` is set when they have run. From stage 2
    on, the agent then registers, and the further check `registered` passes when it has done so. While the agent is not
    ready, each step calls `return_waiting`, which gives back the tasks that wait for this agent.
    """

    name = "readiness"

    def __init__(self, leases: LeaseStore, agent: str, boot: str, slots: int) -> None:
        self._leases, self._agent, self._boot, self._slots = leases, agent, boot, slots
        self.checks: list[Check] = []
        self.registered: Check = lambda: ""
        self.return_waiting: Callable[[], None] = lambda: None
        self.able = threading.Event()
        """Set while all `checks` pass."""
        self.checked = threading.Event()
        """Set once the first result of `checks` is in the lease."""
        self._stored = ""
        self._logged: str | None = None

    def step(self) -> float:
        results = [check() for check in self.checks]
        if None in results and not any(results):
            return SOON
        if any(results):
            self.able.clear()
        else:
            self.able.set()
        reason = next(filter(None, results), None) or self.registered()
        self._log(reason)
        # Store the reason at every step, because a lease that has expired is taken again without the reason.
        if reason or self._stored:
            self._leases.set_unready(self._agent, self._boot, reason or "")
            self._stored = reason or ""
        self.checked.set()
        if reason:
            self.return_waiting()
        return SOON if reason is None else next_tick(EVERY)

    def _log(self, reason: str | None) -> None:
        if reason is None or reason == self._logged:
            return
        about = {"agent": self._agent, "boot": self._boot}
        if not reason:
            log.info("ready: %d slots", self._slots, extra=about)
        elif not self._logged:
            log.error("can't start tasks, and gets none: %s", reason, extra=about)
        self._logged = reason

"""Readiness: checks that the agent can start tasks, and stores the reason in its lease if it can't. Internal."""

import logging
import threading
from collections.abc import Callable

from common.process.running import report_ready
from common.process.service import Service, next_tick
from stage1_mvp.agent.safety.lease import LeaseStore

log = logging.getLogger("dts.agent")

CHECK_INTERVAL = 1.0
"""Seconds between two checks."""
PENDING_CHECK_INTERVAL = 0.05
"""Seconds between two checks while the result of a check is not known yet."""

Check = Callable[[], str | None]
"""A function that returns why the agent can't start tasks. It returns '' if the agent can, and None if that is not
known yet.
"""


class Readiness(Service):
    """Runs the agent's checks, and logs `ready` when all of them pass.

    An agent that is not ready takes no tasks, and schedulers assign none to it.

    Add the `checks` of a stage before the service starts. The event `first_check_done` is set when they have run. From stage 2
    on, the agent then registers, and the further check `check_registration` passes when it has done so. While the agent is not
    ready, each step calls `release_waiting_tasks`, which gives back the tasks that wait for this agent.
    """

    name = "readiness"

    def __init__(self, leases: LeaseStore, agent: str, boot_id: str, slots: int) -> None:
        self._leases = leases
        self._agent = agent
        self._boot_id = boot_id
        self._slots = slots
        self.checks: list[Check] = []
        self.check_registration: Check = lambda: ""
        self.check_sending: Check = lambda: ""
        """From stage 3 on, checks that the agent can send. If not, it keeps its tasks, because it can't return them."""
        self.release_waiting_tasks: Callable[[], None] = lambda: None
        self.ready = threading.Event()
        """Set while all `checks` pass."""
        self.first_check_done = threading.Event()
        """Set once the first result of `checks` is in the lease."""
        self._stored_reason = ""
        self._logged_reason: str | None = None

    def step(self) -> float:
        # Each result, like `reason`, is the text of a problem, '' if there is none, or None if that is not known yet.
        results = [check() for check in self.checks]
        problems = [result for result in results if result]
        if problems:
            self.ready.clear()
            reason: str | None = problems[0]
        elif None in results:
            return PENDING_CHECK_INTERVAL
        else:
            self.ready.set()
            reason = self.check_registration()
        # This reason comes first, because it keeps the leader from evicting the agent.
        cant_send = self.check_sending()
        reason = cant_send or reason
        self._log_change(reason)
        # Store the reason at every step, because a lease that has expired is taken again without the reason.
        if reason or self._stored_reason:
            self._leases.set_unready(self._agent, self._boot_id, reason or "")
            self._stored_reason = reason or ""
        self.first_check_done.set()
        if reason and not cant_send:
            self.release_waiting_tasks()
        if reason is None:
            return PENDING_CHECK_INTERVAL
        return next_tick(CHECK_INTERVAL)

    def _log_change(self, reason: str | None) -> None:
        if reason is None or reason == self._logged_reason:
            return
        log_fields = {"agent": self._agent, "boot": self._boot_id}
        if not reason:
            log.info("ready: %d slots", self._slots, extra=log_fields)
            report_ready("agent")
        # Log only the first problem, and not each change from one problem to another.
        elif not self._logged_reason:
            log.error("can't start tasks, and gets none: %s", reason, extra=log_fields)
        self._logged_reason = reason

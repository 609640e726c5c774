"""Readiness: checks that the agent can start tasks, and stores the reason in its lease if it can't.

The lease is the agent's record in Redis, which schedulers read. A problem is a text that says why the agent can't start
tasks. It is '' if there is none, and None while a check has no result yet.
"""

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

    Add the `checks` of a stage before the service starts. From stage 2 on, the agent registers after the first check,
    and `check_registration` passes when it has done so. While the agent is not ready, each step releases the tasks that
    wait for this agent.
    """

    name = "readiness"

    def __init__(self, leases: LeaseStore, agent: str, boot_id: str, slots: int) -> None:
        """Set up the checks of whether the agent can run tasks. A problem is stored in its lease, for schedulers.

        A new Readiness checks nothing. The code that builds the agent adds to `checks`. Later stages also replace
        `check_registration`, `check_sending` and `release_waiting_tasks`, whose defaults pass or do nothing.
        """
        self._leases = leases
        self._agent = agent
        self._boot_id = boot_id
        self._slots = slots
        self.checks: list[Check] = []
        """The checks of this machine, for example that its disk is not full."""
        self.check_registration: Check = _always_passes
        """Checks that the agent has registered, so that schedulers can find it."""
        self.check_sending: Check = _always_passes
        """Checks that the agent can send messages over the bus."""
        self.release_waiting_tasks: Callable[[], None] = _release_nothing
        """Gives the assigned tasks that have not started back to the scheduler."""
        self.ready = threading.Event()
        """Set while all `checks` pass."""
        self.first_check_done = threading.Event()
        """Set once the first result of `checks` is in the lease."""
        self._stored_problem = ""
        self._logged_problem: str | None = None

    def step(self) -> float:
        """Check whether the agent can run tasks, and publish the result. Returns the seconds until the next check.

        For example, the disk fills up. The agent then stops taking tasks, writes the reason into its lease so that
        schedulers assign it no more, and releases the tasks that wait for it. When there is space again, a later step
        clears the reason.

        Each check returns an error text if it fails, '' if it passes, or None if its result is not known yet.
        """
        results = [check() for check in self.checks]
        problems = [result for result in results if result]
        is_check_pending = None in results
        if problems:
            self.ready.clear()
            problem: str | None = problems[0]
        elif is_check_pending:
            return PENDING_CHECK_INTERVAL
        else:
            self.ready.set()
            # The agent can run tasks. It must also be registered, so that schedulers can find it.
            problem = self.check_registration()
        # Check that the agent can send messages, such as results. This problem is published before any other,
        # because the leading scheduler must see it: it then leaves the agent's tasks with the agent.
        send_problem = self.check_sending()
        problem = send_problem or problem
        self._log_if_changed(problem)
        self._store_in_lease(problem or "")
        self.first_check_done.set()
        # Give the tasks that have not started back to the scheduler. That needs a message, so sending must work.
        should_release_tasks = problem and not send_problem
        if should_release_tasks:
            self.release_waiting_tasks()
        is_registration_pending = problem is None
        if is_registration_pending:
            return PENDING_CHECK_INTERVAL
        return next_tick(CHECK_INTERVAL)

    def _store_in_lease(self, problem: str) -> None:
        """Store in the lease why the agent is not ready. An empty `problem` clears the stored one."""
        is_still_ready = not problem and not self._stored_problem
        if is_still_ready:
            return
        # Write the problem even if it is unchanged: the lease may have expired meanwhile, and a new lease is blank.
        self._leases.set_unready(self._agent, self._boot_id, problem)
        self._stored_problem = problem

    def _log_if_changed(self, problem: str | None) -> None:
        """Log when the agent becomes ready or unready. `problem` is '' if it is ready, and None if that is unknown."""
        if problem is None or problem == self._logged_problem:
            return
        log_fields = {"agent": self._agent, "boot": self._boot_id}
        had_problem = bool(self._logged_problem)
        if not problem:
            log.info("ready: %d slots", self._slots, extra=log_fields)
            report_ready("agent")
        # Log only the first problem, and not each change from one problem to another.
        elif not had_problem:
            log.error("can't start tasks, and gets none: %s", problem, extra=log_fields)
        self._logged_problem = problem


def _always_passes() -> str:
    """Report no problem. This is the check for a part that the agent does not have."""
    return ""


def _release_nothing() -> None:
    """Do nothing: without a scheduler, no assigned tasks wait at the agent."""

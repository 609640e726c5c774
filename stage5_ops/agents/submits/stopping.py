"""StopGate: lets a stopping agent take subtasks as long as one of its tasks may be waiting for them.

Without that, a parent on the only fitting agent would wait for children that can't start, and the stop would wait for
that parent.
"""

import threading
from contextlib import suppress

from common.domain.errors import Unavailable
from common.domain.messages import ONLY_SUBTASKS
from common.process.events import ForwardingEvent, forward
from common.process.running import Signals
from common.process.service import SLEEP_UNTIL_WOKEN, Service
from stage1_mvp.agent.process import AgentProcess
from stage1_mvp.agent.safety.lease import LeaseStore
from stage5_ops.base.agent_api.protocol import STOPPING

CHECK_INTERVAL = 0.3
"""Seconds between two steps during a stop."""


class StopGate(Service):
    """Passes a stop on to the agent's services once no task with `submits` runs, and shows the stop in the lease.

    It replaces `process.signals`, so create it before the services that read the event `stop`.
    """

    name = "stop-gate"

    def __init__(self, process: AgentProcess, leases: LeaseStore) -> None:
        self._process = process
        self._leases = leases
        self._asked = process.signals.stop
        self._passed_on = ForwardingEvent()
        process.signals = Signals(self._passed_on, process.signals.hurry)
        process.before_end = self._wait_for_parents
        self.wakeup: threading.Event = threading.Event()
        self._idle_interval = SLEEP_UNTIL_WOKEN if forward(self._asked, self.wakeup) else CHECK_INTERVAL
        self._has_released = False

    def step(self) -> float:
        if not self._asked.is_set():
            return self._idle_interval
        if not self._has_parents():
            self._passed_on.set()
        if self._process.running_attempts.busy_slots():
            # The lease keeper reports an outage, and the next step tries again.
            with suppress(Unavailable):
                self._announce()
        return CHECK_INTERVAL

    def _announce(self) -> None:
        """Write the state into the lease. That is repeated, because a lease that was taken again is blank."""
        resources, readiness = self._process.resources, self._process.readiness
        takes_subtasks = readiness.ready.is_set() and not self._passed_on.is_set()
        self._leases.set_unready(resources.member, resources.boot_id, ONLY_SUBTASKS if takes_subtasks else STOPPING)
        if takes_subtasks and not self._has_released:
            # Other tasks may have been assigned before the stop. The scheduler sends the subtasks among them again.
            readiness.release_waiting_tasks()
            self._has_released = True

    def _has_parents(self) -> bool:
        return any(attempt.task.spec.submits for attempt in self._process.running_attempts.running())

    def _wait_for_parents(self) -> None:
        if self._asked.is_set():
            self._process.task_runner.wait_while(self._has_parents)
            self._passed_on.set()

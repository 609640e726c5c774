"""AgentRegistration: registers the agent while it accepts tasks.

`step` is `register` of tiny/agent.py. With ZooKeeper, `Registry.register` creates the same ephemeral node.
"""

import threading
from collections.abc import Callable
from functools import partial

from common.clock import Clock
from common.contracts import MemberInfo, Registration, Registry, Report
from common.features.queries.reader import TaskReader
from common.process.events import forward
from common.process.service import SLEEP_UNTIL_WOKEN, Service
from common.text.phrases import phrase
from stage1_mvp.agent.readiness import Readiness
from stage2_zk.scheduler.live_agents import AGENT_GROUP

RELEASE_INTERVAL = 0.1
"""How often a stopping agent releases tasks that it has not started, in seconds."""
STOP_WAIT_TIMEOUT = 0.3
"""How long one step waits for the event `stop`, in seconds, if that event can't wake the service."""
REGISTRATION_TIMEOUT = 10.0
"""After how many seconds an agent that is still not registered reports why."""


class AgentRegistration(Service):
    """Registers the agent. Once `stop` is set, the service unregisters it and calls `release_unstarted` repeatedly.

    The service must run while the last tasks finish, because a leader may assign tasks until it has seen the agent
    leave.
    """

    name = "presence"

    def __init__(
        self,
        registry: Registry,
        agent: str,
        *,
        info: MemberInfo,
        stop: threading.Event,
        release_unstarted: Callable[[], None],
        listening: threading.Event | None = None,
    ) -> None:
        """Set up a service that lists the agent in `registry`, with the details in `info`, until `stop` is set.

        `release_unstarted` gives the tasks that have not started back to the scheduler. If `listening` is given, the
        agent registers only after that event is set, which means that messages can reach the agent.
        """
        self._registry = registry
        self._agent = agent
        self._info = info
        self._stop = stop
        self._release_unstarted = release_unstarted
        self._listening = listening
        self._registration: Registration | None = None
        self._preconditions = [listening] if listening else []
        """The events that must be set before the agent registers."""
        self._was_registered = False
        self._registration_deadline: float | None = None
        self.wakeup = threading.Event()
        self._is_woken_by_stop = forward(stop, self.wakeup)
        """Whether setting `stop` also sets `wakeup`. If not, `step` has to wait for `stop` itself."""

    def step(self) -> float:
        """Register the agent once it is ready. When it stops, release its unstarted tasks and unregister it."""
        if self._stop.is_set():
            # Release the tasks first, because unregistering takes a while if the registry is unreachable.
            self._release_unstarted()
            self._unregister()
            return RELEASE_INTERVAL
        for event in self._preconditions:
            if not event.wait(RELEASE_INTERVAL):
                return 0
        if self._registration is None:
            self._registration = self._registry.register(AGENT_GROUP, self._agent, self._info)
        # Nothing is left to do until the agent stops. Sleep if the stop wakes this service, or else wait for it here.
        if self._is_woken_by_stop:
            return SLEEP_UNTIL_WOKEN
        self._stop.wait(STOP_WAIT_TIMEOUT)
        return 0

    def close(self) -> None:
        self._unregister()

    def link_readiness(self, readiness: Readiness, clock: Clock) -> None:
        """Connect this service with the agent's Readiness, the service that checks whether the agent can run tasks.

        The agent then registers only after its first checks, and counts as ready only after it has registered. If a
        check fails later, for example because the disk is full, the agent releases the tasks that it has not started.
        """
        self._preconditions.append(readiness.first_check_done)
        readiness.check_registration = partial(self._check_registration, clock)
        readiness.release_waiting_tasks = self._release_unstarted

    def _check_registration(self, clock: Clock) -> str | None:
        """Return why the agent has failed to register, for example because ZooKeeper is unreachable.

        Returns '' (no problem) once it has registered, and None (not known yet) for the first REGISTRATION_TIMEOUT
        seconds.
        """
        # `live_until` is 0 without a registration. Only the first one matters here, so success is remembered.
        self._was_registered = self._was_registered or self.live_until() > 0
        if self._was_registered:
            return ""
        now = clock.monotonic()
        if self._registration_deadline is None:
            self._registration_deadline = now + REGISTRATION_TIMEOUT
        if now < self._registration_deadline:
            return None
        # `phrase` takes a message id for translation, and the English text.
        if self._listening and not self._listening.is_set():
            return phrase("no-messages", "can't read its messages; check DTS_KAFKA and the agent's log")
        return phrase("unregistered", "can't register; check DTS_ZOOKEEPER and the agent's log")

    def live_until(self) -> float:
        """Return the monotonic time until which schedulers certainly see this agent as live; 0 if not registered."""
        if not self._registration:
            return 0.0
        return self._registration.proved_until

    def _unregister(self) -> None:
        if self._registration:
            self._registration.close()
            self._registration = None


def release_assigned(store: TaskReader, report: Report, agent: str, boot_id: str) -> None:
    """Give back the tasks that the store lists for this run of the agent. `report` ignores the started ones."""
    report.returned([task for task in store.in_flight_tasks(agent) if task.boot == boot_id])

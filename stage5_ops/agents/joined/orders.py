"""A joined agent polls the server for its desired state, and brings its attempts in line with it."""

import logging
import threading
from collections.abc import Callable, Sized

from common.clock import Clock
from common.contracts import Report
from common.domain.errors import Unavailable
from common.process.events import forward
from common.process.failpoints import failpoint
from common.process.logs import task_fields
from common.process.service import Service, next_tick
from stage1_mvp.agent.running_tasks import RunningAttempts
from stage2_zk.agent.inbox import AssignedAttempts
from stage5_ops.agents.joined.client import GatewayClient, Revoked
from stage5_ops.base.agent_api import protocol
from stage5_ops.base.agent_api.conversion import pairs
from stage5_ops.base.agent_api.errors import NotServed, Overloaded, Refused
from stage5_ops.base.agent_api.protocol import LONGEST_WAIT, PollAnswer

log = logging.getLogger("dts.orders")

SHORTEST_WAIT = 0.5
WATCHED_WAIT = 5.0
"""The longest wait while somebody reads a log. Only the next poll shows that the reader has left."""
REPLY_TIMEOUT = 10.0
"""How many seconds after the end of its wait a poll counts as unanswered."""
STEP_INTERVAL = 0.3
"""Seconds between two steps of DesiredStateSync."""
IDLE_STEP_INTERVAL = 1.0
"""Seconds between two steps while nothing is to be cancelled or returned."""
BUSY_POLL_INTERVAL = 0.03
"""Seconds between two polls while attempts wait here. Each start changes the answer, so polls would not wait."""
BACKLOG_THRESHOLD = 8
"""While more attempts than this wait here, polls are only needed for cancels."""
BACKLOG_POLL_INTERVAL = 0.1
"""Seconds between two polls during such a backlog."""


class DesiredStateSync(Service):
    """Keeps `assigned` and `running_attempts` in sync with the server's last answer. Thread-safe.

    `close` calls `hang_up`, which ends the poll that waits. So start this service after the DesiredStatePoller.
    """

    name = "orders"

    def __init__(
        self, assigned: AssignedAttempts, running_attempts: RunningAttempts, report: Report, stop: threading.Event
    ) -> None:
        self._assigned, self._running_attempts, self._report, self._stop = assigned, running_attempts, report, stop
        self._cancel: list[tuple[str, int]] = []
        self.draining = False
        self.wakeup: threading.Event = threading.Event()
        self._idle_interval = IDLE_STEP_INTERVAL if forward(stop, self.wakeup) else STEP_INTERVAL
        self.hang_up: Callable[[], None] = lambda: None
        self.on_stop: Callable[[], None] = lambda: None
        """Called at each step after `stop` was set."""

    def follow(self, state: PollAnswer) -> None:
        """Carry out an answer. Raises Unavailable; then call it again with a newer one."""
        if state.drain != self.draining:
            log.info("drained: gets no new tasks" if state.drain else "resumed: gets tasks again")
        self.draining, self._cancel = state.drain, pairs(state.cancel)
        wanted = pairs(state.assigned)
        self._assigned.remove({attempt[:2] for attempt in self._assigned.waiting()}.difference(wanted))
        if wanted:
            failpoint("work-received")
        cancelled = set(self._cancel)
        returned = self._assigned.add(attempt for attempt in wanted if attempt not in cancelled)
        self.step()
        if self._cancel or self.draining:
            self.wakeup.set()
        if returned:
            self._report.returned(returned)

    def step(self) -> float:
        # Repeated, because an attempt may have been between its permission and its start when the answer came.
        self._assigned.remove(self._cancel)
        for task_id, attempt in self._cancel:
            self._running_attempts.cancel(task_id, attempt)
        if self._stop.is_set():
            self.on_stop()
        if self.draining or self._stop.is_set():
            self.release_unstarted()
            return STEP_INTERVAL
        return STEP_INTERVAL if self._cancel else next_tick(self._idle_interval)

    def release_unstarted(self) -> None:
        """Report the attempts that have not started as released, so that other agents can get them."""
        if waiting := self._assigned.release_waiting():
            log.info("returning %d tasks that were not started", len(waiting), extra=task_fields(waiting))
            self._report.returned(waiting)

    def close(self) -> None:
        self.hang_up()


class DesiredStatePoller(Service):
    """Keeps one long poll open, on a client of its own. A step can block until `hang_up` is called.

    If a proxy cuts a poll, later ones wait less long. The wait then grows again, slowly.
    """

    name = "server"

    def __init__(self, client: GatewayClient, boot: str, follow: Callable[[PollAnswer], None], clock: Clock) -> None:
        self._client, self._boot, self._follow, self._clock = client, boot, follow, clock
        self._version, self._hung_up = "", False
        self.wait = LONGEST_WAIT
        self.watched = False
        """As in the server's last answer."""
        self.wakeup: threading.Event = threading.Event()
        """Set it when only BACKLOG_THRESHOLD attempts are left to start, and when none is."""
        self.waiting: Sized = ()
        """The attempts that wait here."""

    def step(self) -> float:
        if self._hung_up:
            return 1.0
        # After a failure the version is empty, so the next answer comes at once, and shows that the server is back.
        version, self._version, began = self._version, "", self._clock.monotonic()
        wait = min(self.wait, WATCHED_WAIT) if self.watched else self.wait
        request = protocol.PollRequest(boot=self._boot, version=version, wait=wait if version else 0.0)
        try:
            state = self._client.call(protocol.POLL, request, request.wait + REPLY_TIMEOUT)
        except Revoked:
            return 1.0
        except Refused as error:
            # Without a lease. The LeaseKeeper notices that too, and takes it again or ends this boot.
            self._client.back_off(str(error))
            return max(STEP_INTERVAL, self._client.pause)
        except Overloaded:
            self._version = version
            return self._client.pause
        except Unavailable as error:
            waited = min(self._clock.monotonic() - began, request.wait)
            if waited < SHORTEST_WAIT and not self._hung_up:
                raise
            self._shorten_wait(error, waited)
            return self._client.pause
        self.wakeup.clear()
        self.watched = state.watched
        self._follow(state)
        self._version = state.version
        if state.version == version:
            return self._unchanged(self._clock.monotonic() - began, wait)
        interval = BACKLOG_POLL_INTERVAL if len(self.waiting) > BACKLOG_THRESHOLD else BUSY_POLL_INTERVAL
        return interval if state.assigned else 0

    def _shorten_wait(self, error: Unavailable, waited: float) -> None:
        # If dts itself has answered, no proxy has cut the poll.
        if not isinstance(error, NotServed):
            self.wait = max(SHORTEST_WAIT, waited * 2 / 3)

    def _unchanged(self, waited: float, wait: float) -> float:
        if waited < wait / 2:
            # The server did not let it wait.
            return STEP_INTERVAL
        self.wait = max(self.wait, min(LONGEST_WAIT, wait * 1.05))
        return 0

    def hang_up(self) -> None:
        """End the poll that waits, and make no more. Any thread may call it."""
        self._hung_up = True
        self._client.close()

"""CancelListener: ends running tasks that were cancelled."""

from redis import Redis

from common.clock import Clock
from common.process.service import Service
from common.redis_client.subscription import Subscription
from common.store.core import CoreStore
from stage1_mvp.agent.running_tasks import RunningAttempts

POLL_INTERVAL = 1.0
"""Seconds between two checks of the store for cancelled tasks. The control channel only makes cancellation faster."""
RECEIVE_TIMEOUT = 0.3
"""How long one step listens, in seconds. The wait is short, so that the process can stop soon."""


class CancelListener(Service):
    """Ends cancelled tasks. It listens to the agent's control channel, and also polls the store for cancel requests."""

    name = "control"

    def __init__(
        self, redis: Redis, store: CoreStore, agent: str, running_attempts: RunningAttempts, clock: Clock
    ) -> None:
        self._store = store
        self._running_attempts = running_attempts
        self._clock = clock
        self._subscription = Subscription(redis, store.keys.control(agent), clock)
        self._next_poll_at = 0.0

    def step(self) -> float:
        """Cancel the task that a control message names, or poll the store for cancel requests if that is due."""
        message = self._subscription.receive(RECEIVE_TIMEOUT)
        if self._clock.monotonic() >= self._next_poll_at:
            # Check the store regularly even while messages arrive, because other messages may have been lost.
            running_ids = {attempt.task.task_id for attempt in self._running_attempts.running()}
            self._cancel_if_requested(sorted(running_ids))
            self._next_poll_at = self._clock.monotonic() + POLL_INTERVAL
        elif message and message["type"] == "message":  # Redis also sends other types, such as "subscribe"
            task_id = str(message["data"])
            # Anybody can publish on the channel. Text that is not ASCII is not a task id, and can't be part of a key.
            if task_id.isascii():
                self._cancel_if_requested([task_id])
        return 0

    def close(self) -> None:
        self._subscription.close()

    def _cancel_if_requested(self, task_ids: list[str]) -> None:
        """Cancel those of these tasks for which the store has a cancel request."""
        if not task_ids:
            return
        for task_id in self._store.ids_with_cancel_request(task_ids):
            self._running_attempts.cancel(task_id)

"""CommandSender: sends cancel and drain orders to agents, and repeats them until they are done."""

import threading
from itertools import groupby

from common.clock import Clock
from common.contracts import Dispatches
from common.domain.messages import Cancel, Drain, Order
from common.domain.task import Task
from common.process.service import Service
from common.store import BATCH
from common.store.tasks import TaskStore
from stage3_kafka.scheduler.heartbeats import HeartbeatReader

EVERY = 0.1
"""Seconds between two checks."""
DRAINS_EVERY = 0.5
"""Seconds between two checks for drained agents, which are less urgent."""
AGAIN = 1.0
"""After how many seconds to send an order again, in case it was lost."""


class CommandSender(Service):
    """Sends orders for the cancel and drain requests in the store. Sending an order twice is harmless."""

    name = "commands"

    def __init__(
        self,
        store: TaskStore,
        dispatches: Dispatches,
        pulse: HeartbeatReader,
        clock: Clock,
        under_way: threading.Event | None = None,  # ignored; older programs pass it
    ) -> None:
        self._store, self._dispatches, self._heartbeats, self._clock = store, dispatches, pulse, clock
        self._sent: dict[tuple[str, int] | str, float] = {}
        self._drains_at = 0.0

    def step(self) -> float:
        now = self._clock.monotonic()
        orders = [*self._cancels(now), *self._drains(now)]
        if orders:
            self._dispatches.publish(orders)
        self._sent = {what: at for what, at in self._sent.items() if now < at + AGAIN}
        return EVERY

    def _cancels(self, now: float) -> list[Order]:
        due = [task for task in self._store.cancelling(BATCH) if self._due((task.task_id, task.attempt), now)]
        return [
            Cancel(agent, boot, [(task.task_id, task.attempt) for task in theirs])
            for (agent, boot), theirs in groupby(sorted(due, key=_boot), key=_boot)
        ]

    def _drains(self, now: float) -> list[Order]:
        if now < self._drains_at or not self._heartbeats.fresh():
            return []
        self._drains_at = now + DRAINS_EVERY
        shut = self._store.shut()
        return [
            Drain(agent, beat.boot)
            for agent, beat in self._heartbeats.fresh().items()
            if shut.get(agent) == "drained" and (beat.waiting or not beat.draining) and self._due(agent, now)
        ]

    def _due(self, what: tuple[str, int] | str, now: float) -> bool:
        if now < self._sent.get(what, -AGAIN) + AGAIN:
            return False
        self._sent[what] = now
        return True


def _boot(task: Task) -> tuple[str, str]:
    return task.agent, task.boot

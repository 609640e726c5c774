"""ReconciliationScan: compares the tasks that the store lists for an agent with the tasks in the agent's heartbeats."""

import logging
from collections.abc import Mapping
from typing import TypeVar

from common.clock import Clock
from common.contracts import Dispatches
from common.domain.messages import Cancel, Heartbeat
from common.domain.status import IN_PROGRESS, Answer, Status
from common.domain.term import Term
from common.process.logs import task_fields
from common.process.service import Service
from common.store import BATCH
from common.store.tasks import TaskStore
from common.text.timestamps import to_seconds_or_zero
from stage3_kafka.scheduler.heartbeats import HeartbeatReader

log = logging.getLogger("dts.scans")

EVERY = 1.0
"""Seconds between two checks."""
SETTLE = 6.0
"""For how many seconds a difference must last before the scan acts. That is longer than a message can take."""
BEATS = 2
"""How many more heartbeats must arrive after a difference was first seen, before the scan acts."""

Attempt = tuple[str, int]
K = TypeVar("K")


class ReconciliationScan(Service):
    """Corrects lasting differences between the store and the heartbeats.

    A task that is RUNNING in the store, but that its agent does not have, is taken back. A task that an agent still
    runs, although the task is no longer assigned to it, is stopped.

    A task is taken back only if all updates of its agent are stored. Otherwise its result could still be on its way.
    """

    name = "inventory"

    def __init__(
        self,
        store: TaskStore,
        dispatches: Dispatches,
        term: Term,
        pulse: HeartbeatReader,
        clock: Clock,
    ) -> None:
        self._store, self._dispatches, self._term, self._heartbeats = store, dispatches, term, pulse
        self._clock = clock
        self._missing: dict[tuple[str, str, str], tuple[float, int]] = {}
        """Maps (agent, boot, task id) to the monotonic time and heartbeat number at which the task was first missed."""
        self._stray: dict[tuple[str, str, Attempt], tuple[float, int]] = {}

    def step(self) -> float:
        beats, now = self._heartbeats.fresh(), self._clock.monotonic()
        by_store = dict(zip(beats, self._store.held_ids(list(beats)), strict=True))
        missing: dict[tuple[str, str, str], Heartbeat] = {}
        stray: dict[tuple[str, str, Attempt], Heartbeat] = {}
        for agent, beat in beats.items():
            has = {task_id for task_id, _ in beat.held | beat.waiting}
            for task_id in by_store[agent] - has:
                missing[agent, beat.boot, task_id] = beat
            for attempt in beat.held:
                if attempt[0] not in by_store[agent]:
                    stray[agent, beat.boot, attempt] = beat
        lost = [key for key in _settled(self._missing, missing, now) if self._heartbeats.told_all(missing[key])]
        self._take_back(lost[:BATCH])
        self._stop(_settled(self._stray, stray, now)[:BATCH])
        return EVERY

    def _take_back(self, suspects: list[tuple[str, str, str]]) -> None:
        if not suspects:
            return
        found, now = self._store.each([task_id for _, _, task_id in suspects]), self._store.now()
        tasks = [
            task
            for (agent, boot, _), task in zip(suspects, found, strict=True)
            # Another scan handles tasks that have not started.
            if task
            and not isinstance(task, Exception)
            and task.status is Status.RUNNING
            and (task.agent, task.boot) == (agent, boot)
            # The task may have been missing only because its order was late. Then the heartbeat can be older than the
            # task's start.
            and to_seconds_or_zero(task.started_at) + SETTLE <= now
        ]
        answers = self._store.requeue(tasks, "STUCK", self._term.leader, self._term.epoch)
        self._term.check(answer for answer, _ in answers)
        for task, (answer, after) in zip(tasks, answers, strict=True):
            if answer is Answer.OK:
                log.warning(
                    "taken back, because %s does not have it: now %s",
                    task.agent,
                    after,
                    extra=task_fields([(task.task_id, task.attempt)], epoch=self._term.epoch),
                )

    def _stop(self, suspects: list[tuple[str, str, Attempt]]) -> None:
        found = self._store.each([attempt[0] for _, _, attempt in suspects]) if suspects else []
        orders = []
        for (agent, boot, attempt), task in zip(suspects, found, strict=True):
            current = (
                task
                and not isinstance(task, Exception)
                and task.status in IN_PROGRESS
                and (task.agent, task.boot, task.attempt) == (agent, boot, attempt[1])
            )
            if not current:
                orders.append(Cancel(agent, boot, [attempt]))
                log.warning(
                    "%s runs a task that is not its own any more; stopping it",
                    agent,
                    extra=task_fields([attempt], epoch=self._term.epoch),
                )
        if orders:
            self._dispatches.publish(orders)


def _settled(known: dict[K, tuple[float, int]], found: Mapping[K, Heartbeat], now: float) -> list[K]:
    """Return the differences that have lasted long enough, and update `known`."""
    for gone in set(known) - set(found):
        del known[gone]
    for key, beat in found.items():
        known.setdefault(key, (now, beat.number))
    return [
        key for key, beat in found.items() if now - known[key][0] >= SETTLE and beat.number >= known[key][1] + BEATS
    ]

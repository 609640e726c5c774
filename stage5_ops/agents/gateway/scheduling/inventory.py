"""InventoryScan: compares the heartbeats of joined agents with the store."""

import logging
from collections.abc import Mapping, Set
from dataclasses import dataclass, field, replace

from common.domain.messages import Heartbeat
from common.domain.status import Answer, Status
from common.domain.task import Task
from common.domain.term import Term
from common.process.logs import task_fields
from common.process.service import Service
from common.store import SCRIPT_BATCH_SIZE
from common.store.tasks import TaskStore
from stage3_kafka.scheduler.scans.reconciliation import GRACE_PERIOD, Attempt
from stage5_ops.agents.gateway.scheduling.roster_store import JoinedBoot, Roster
from stage5_ops.agents.gateway.scheduling.wakeup_store import Wakeups
from stage5_ops.agents.presence.store import Presence

log = logging.getLogger("dts.scans")

SCAN_INTERVAL = 0.5
"""Seconds between two checks."""
MISSING_IN = 3
"""In how many heartbeats in a row a running task must be missing. The second may still have been on its way when the
task was first seen running; the third was made after that."""


@dataclass(frozen=True, slots=True)
class Differences:
    """How the heartbeat with this number differed from the store."""

    boot: str
    number: int = -1
    missing: Mapping[Attempt, tuple[int, int]] = field(default_factory=dict)
    """Running attempts that it lacked: since when (ms), and in how many heartbeats in a row."""
    strays: Set[Attempt] = frozenset()
    agreed: tuple[Set[Attempt], Mapping[str, float]] | None = None
    """Its attempts and the store's assignments, if they agreed. No task is read again until one of both changes."""


class InventoryScan(Service):
    """Does what ReconciliationScan does for direct agents, but once for each heartbeat, because they are seconds apart.

    It also wakes agents that were drained or resumed.
    """

    name = "joined-inventory"

    def __init__(self, store: TaskStore, term: Term, *, roster: Roster, presence: Presence, wakeups: Wakeups) -> None:
        self._store, self._term = store, term
        self._roster, self._presence, self._wakeups = roster, presence, wakeups
        self._seen: dict[str, Differences] = {}
        self._drained: Set[str] = frozenset()

    def step(self) -> float:
        boots = self._roster.view.boots
        self._seen = {
            name: seen for name, seen in self._seen.items() if name in boots and boots[name].boot == seen.boot
        }
        if not boots:
            return 2 * SCAN_INTERVAL
        drained = {agent for agent, why in self._store.cordoned_agents().items() if why == "drained" and agent in boots}
        self._wakeups.wake(drained ^ self._drained)
        self._drained = drained
        new = [(boot, beat) for boot in boots.values() if (beat := boot.heartbeat) and self._is_new(boot.agent, beat)]
        for (boot, beat), assigned in zip(new, self._store.assigned_at([boot.agent for boot, _ in new]), strict=True):
            seen = self._seen.get(boot.agent)
            if seen and seen.agreed == (beat.held, assigned) and not boot.lease.strays:
                self._seen[boot.agent] = replace(seen, number=beat.number)
            else:
                self._compare(boot, beat, assigned)
        return SCAN_INTERVAL

    def may_idle(self) -> bool:
        return not any(seen.missing or seen.strays for seen in self._seen.values())

    def _is_new(self, agent: str, beat: Heartbeat) -> bool:
        return agent not in self._seen or beat.number > self._seen[agent].number

    def _compare(self, one: JoinedBoot, beat: Heartbeat, assigned: Mapping[str, float]) -> None:
        stored = self._store.in_flight_tasks(one.agent) if assigned else []
        tasks = {(task.task_id, task.attempt): task for task in stored if task.boot == one.boot}
        before, now = self._seen.get(one.agent) or Differences(one.boot), self._roster.view.now
        missing = {}
        for attempt in tasks.keys() - beat.held - beat.waiting:
            if tasks[attempt].status is Status.RUNNING:
                since, beats = before.missing.get(attempt, (now, 0))
                missing[attempt] = since, beats + 1
        # Counted until the heartbeat came, so that several quick ones prove nothing.
        settled = one.renewed - 1000 * (GRACE_PERIOD + self._roster.view.server_delay)
        lost = [
            tasks[attempt] for attempt, (since, beats) in missing.items() if beats >= MISSING_IN and since <= settled
        ]
        self._take_back(lost[:SCRIPT_BATCH_SIZE])
        strays = beat.held - tasks.keys()
        # An attempt that is in one heartbeat only has just ended.
        self._stop(one, sorted(strays & before.strays)[:SCRIPT_BATCH_SIZE])
        agreed = (beat.held, assigned) if beat.held == tasks.keys() else None
        self._seen[one.agent] = Differences(one.boot, beat.number, missing, strays, agreed)

    def _take_back(self, tasks: list[Task]) -> None:
        answers = self._store.requeue(tasks, "STUCK", self._term.leader, self._term.epoch) if tasks else []
        self._term.check(answer for answer, _ in answers)
        for task, (answer, after) in zip(tasks, answers, strict=True):
            if answer is Answer.OK:
                about = task_fields([(task.task_id, task.attempt)], epoch=self._term.epoch)
                log.warning("taken back, because %s does not have it: now %s", task.agent, after, extra=about)

    def _stop(self, one: JoinedBoot, strays: list[Attempt]) -> None:
        if strays == one.lease.strays:
            return
        self._presence.strays(one.agent, one.boot, strays)
        if strays:
            self._wakeups.wake([one.agent])
            about = task_fields(strays, epoch=self._term.epoch)
            log.warning("%s runs tasks that are no longer assigned to it; stopping them", one.agent, extra=about)

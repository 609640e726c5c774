"""AbsenceScan: follows the joined agents, and acts on those that are silent, revoked or lost."""

import logging
from collections.abc import Sequence
from itertools import islice

from common.domain.status import Answer, Status
from common.domain.term import Term
from common.process.logs import task_fields
from common.process.service import Service
from common.store import SCRIPT_BATCH_SIZE
from common.store.tasks import TaskStore
from stage5_ops.agents.gateway.scheduling.registry import RegistryWithJoined
from stage5_ops.agents.gateway.scheduling.roster_store import Roster, RosterView
from stage5_ops.agents.presence.store import Presence

log = logging.getLogger("dts.scans")

MIN_SCAN_INTERVAL, MAX_SCAN_INTERVAL = 0.25, 1.0
"""Seconds between two checks. Each agent adds a millisecond."""


class AbsenceScan(Service):
    """Takes back the tasks that such an agent has not started, which the start gate makes safe.

    Its running tasks are left to LostAgentScan, which takes them when the agent is no member of the registry any more.
    """

    name = "joined"

    def __init__(
        self, store: TaskStore, term: Term, *, roster: Roster, registry: RegistryWithJoined, presence: Presence
    ) -> None:
        self._store, self._term = store, term
        self._roster, self._registry, self._presence = roster, registry, presence
        self._all_present = True

    def step(self) -> float:
        view = self._roster.read()
        self._registry.announce(view)
        absent = [name for name, boot in view.boots.items() if view.is_silent(boot) or boot.lease.revoked]
        self._all_present = not absent
        if absent:
            self._take_back(absent)
            self._mark(view, absent)
        return min(MAX_SCAN_INTERVAL, MIN_SCAN_INTERVAL + len(view.boots) / 1000)

    def may_idle(self) -> bool:
        return self._all_present

    def close(self) -> None:
        # Redis may be another one in the next term, and only a leader exports the agents' load.
        self._roster.clear()

    def _take_back(self, agents: Sequence[str]) -> None:
        if not self._store.any_in([Status.SCHEDULED, Status.DISPATCHED]):
            return
        holding = [
            agent for agent, in_flight in zip(agents, self._store.count_in_flight(agents), strict=True) if in_flight
        ]
        tasks = (task for agent in holding for task in self._store.in_flight_tasks(agent))
        waiting = list(islice((task for task in tasks if task.status is not Status.RUNNING), SCRIPT_BATCH_SIZE))
        answers = self._store.requeue(waiting, "MOVED", self._term.leader, self._term.epoch) if waiting else []
        self._term.check(answer for answer, _ in answers)
        if moved := [task for task, (answer, _) in zip(waiting, answers, strict=True) if answer is Answer.OK]:
            attempts = task_fields(((task.task_id, task.attempt) for task in moved), epoch=self._term.epoch)
            log.info("taken back from agents that are silent or revoked: %d tasks", len(moved), extra=attempts)

    def _mark(self, view: RosterView, agents: Sequence[str]) -> None:
        """Forget lost agents, and mark silent ones for lists of agents. An outage or overload marks none."""
        absent = [view.boots[agent] for agent in agents]
        for boot in [boot for boot in absent if view.is_lost(boot)][:SCRIPT_BATCH_SIZE]:
            self._presence.lost(boot.agent, boot.boot, boot.expiry)
            log.warning("%s is lost: its lease has ended", boot.agent, extra={"boot": boot.boot})
        if view.server_delay:
            return
        unmarked = [boot for boot in absent if boot.lease.fields and not (boot.lease.silent or boot.lease.revoked)]
        for boot in [boot for boot in unmarked if view.absent_for(boot) > boot.silent_after and view.now < boot.expiry][
            :SCRIPT_BATCH_SIZE
        ]:
            self._presence.silent(boot.agent, boot.boot, boot.expiry)
            seconds = (view.now - boot.renewed) / 1000
            log.warning("%s gets no tasks: it has not renewed its lease for %.0f s", boot.agent, seconds)

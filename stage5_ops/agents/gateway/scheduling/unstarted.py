"""UnstartedScan: takes back the tasks that a joined agent does not start, although it renews its lease."""

import logging

from common.domain.status import Answer, Status
from common.domain.task import Task
from common.domain.term import Term
from common.process.logs import task_fields
from common.process.service import Service
from common.store import SCRIPT_BATCH_SIZE
from common.store.tasks import TaskStore
from common.text.timestamps import to_ms_or_zero
from stage2_zk.scheduler.scans.stuck import REQUEUE_AFTER, RESEND_AFTER
from stage5_ops.agents.gateway.scheduling.roster_store import JoinedBoot, Roster, RosterView
from stage5_ops.agents.presence.store import STALLS_WITHIN, Presence
from stage5_ops.base.store.leases import StoredLease, read_lease

log = logging.getLogger("dts.scans")

SCAN_INTERVAL = 1.0
"""Seconds between two checks."""
PAUSE = 15.0
"""The agent is unready until its first renewal after so many seconds. By then, a request that hung has timed out."""


class UnstartedScan(Service):
    """Makes such an agent unready for a while, where StuckTaskScan would put a direct agent into quarantine.

    The agent may be healthy: a balancer can pass its renewals to one server, and its other requests to one that is cut
    off. Workflows with `onEach` wait for an unready agent, but leave out one in quarantine.

    An overloaded server makes no agent unready, and takes tasks back much later.
    """

    name = "unstarted"

    def __init__(self, store: TaskStore, term: Term, *, roster: Roster, presence: Presence) -> None:
        self._store, self._term, self._roster, self._presence = store, term, roster, presence

    def step(self) -> float:
        view = self._roster.view
        patience = REQUEUE_AFTER + view.server_delay
        late = self._store.in_status_longer_than(Status.DISPATCHED, patience, SCRIPT_BATCH_SIZE) if view.boots else []
        stuck = [task for task in late if _was_in_touch(view, task)]
        agents = [] if view.server_delay else sorted({task.agent for task in stuck})
        paused = [agent for agent in agents if self._pause_if_idle(view.boots[agent], view.now)]
        # The tasks of these agents wait for the next step. Until then, the assigner could choose the same agent again.
        if tasks := [task for task in stuck if task.agent not in paused]:
            answers = self._store.requeue(tasks, "STUCK", self._term.leader, self._term.epoch)
            self._term.check(answer for answer, _ in answers)
            for task, (answer, after) in zip(tasks, answers, strict=True):
                if answer is Answer.OK:
                    attempt = task_fields([(task.task_id, task.attempt)], epoch=self._term.epoch)
                    log.warning("not started by %s within %g s: now %s", task.agent, patience, after, extra=attempt)
        return SCAN_INTERVAL

    def _pause_if_idle(self, joined: JoinedBoot, now: int) -> bool:
        """Make an agent with free slots unready, because it would get all new tasks. Returns whether it did."""
        agent = joined.agent
        running = sum(task.status is Status.RUNNING for task in self._store.in_flight_tasks(agent))
        lease = read_lease(self._store, agent, StoredLease.unready, StoredLease.stalls, StoredLease.stalled_until_ms)
        if running >= joined.info.get("slots", 0) or lease.unready:
            return False
        earlier = lease.stalls if now < lease.stalled_until_ms + 1000 * STALLS_WITHIN else 0
        self._presence.stalled(agent, joined.boot, now + int(1000 * PAUSE), earlier + 1)
        log.warning("%s gets no tasks for at least %g s: it does not start them", agent, PAUSE)
        return True


def _was_in_touch(view: RosterView, task: Task) -> bool:
    """Return whether the task's agent is a joined one that has renewed its lease while the task waited."""
    joined = view.boots.get(task.agent)
    if joined is None or joined.renewed <= to_ms_or_zero(task.updated_at) + 1000 * RESEND_AFTER:
        return False
    return view.until - view.since > 1000 * REQUEUE_AFTER and view.until >= joined.renewed

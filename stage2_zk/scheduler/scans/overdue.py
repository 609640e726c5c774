"""OverdueTaskScan: evicts agents whose tasks run long after their time limit, because such an agent can't stop them."""

import logging

from common.domain.status import Answer
from common.domain.term import Term
from common.domain.timestamps import to_seconds
from common.process.logs import task_fields
from common.process.service import Service
from common.store.tasks import TaskStore
from common.store.writing import BATCH

log = logging.getLogger("dts.scans")

EVERY = 1.0
"""Seconds between two checks."""
MARGIN = 30.0
"""How many seconds an agent has after the time limit and the grace period."""


class OverdueTaskScan(Service):
    """Ends the leases of such agents. Without its lease an agent, or its fence, stops all its tasks and restarts. Then
    the tasks are taken back.
    """

    name = "overdue"

    def __init__(self, store: TaskStore, term: Term, *, grace: float, margin: float = MARGIN) -> None:
        self._store, self._term, self._late = store, term, grace + margin
        self._rank = 0

    def step(self) -> float:
        late, looked = self._store.overdue(self._late, self._rank)
        # Only a part of the index each time: there can be many long tasks.
        self._rank = self._rank + looked if looked == BATCH else 0
        for agent, boot in sorted({(task.agent, task.boot) for task in late}):
            if self._may_report_yet(agent, boot):
                continue
            answer = self._store.evict(agent, boot, self._term.leader, self._term.epoch)
            self._term.check([answer])
            if answer is Answer.OK:
                tasks = [(task.task_id, task.attempt) for task in late if (task.agent, task.boot) == (agent, boot)]
                known = task_fields(tasks, boot=boot, epoch=self._term.epoch)
                log.warning("%s is evicted: it did not stop tasks at their time limit", agent, extra=known)
        return EVERY

    def _may_report_yet(self, agent: str, boot: str) -> bool:
        """Return whether this boot has `wait` attempts, and is cut off or has only just come back.

        Its tasks may have ended in time. Evicting it would stop the long ones, which were meant to outlast the outage.
        """
        if not any(task.wait_until and task.boot == boot for task in self._store.with_agent(agent)):
            return False
        lease = self._store.leases([agent])[agent]
        if lease.get("boot") != boot:
            return True
        return to_seconds(lease["startedAt"]) + self._late > self._store.now()

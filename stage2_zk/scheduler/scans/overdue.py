"""OverdueTaskScan: evicts agents whose tasks run long after their time limit, because such an agent can't stop them."""

import logging

from common.domain.status import Answer
from common.domain.term import Term
from common.process.logs import task_fields
from common.process.service import Service
from common.store import BATCH
from common.store.tasks import TaskStore
from common.text.timestamps import to_seconds

log = logging.getLogger("dts.scans")

EVERY = 1.0
"""Seconds between two checks."""
MARGIN = 30.0
"""How many more seconds an agent has to stop a task, after the task's time limit and the grace period."""


class OverdueTaskScan(Service):
    """Ends the lease of each agent that has an overdue task.

    Without its lease, the agent or its fence stops all tasks, and the agent restarts. Then the tasks are taken back.
    """

    name = "overdue"

    def __init__(self, store: TaskStore, term: Term, *, grace: float, margin: float = MARGIN) -> None:
        self._store, self._term, self._late = store, term, grace + margin
        self._rank = 0

    def step(self) -> float:
        late, looked = self._store.overdue(self._late, self._rank)
        # Check only a part of the index each time, because there can be many long tasks.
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
        """Return whether this boot has attempts with `onAgentLost: wait`, and is cut off or has only just come back.

        The overdue tasks of such a boot may have ended in time, without a report so far. Evicting the boot would stop
        its long tasks, which were meant to outlast the outage.
        """
        if not any(task.wait_until and task.boot == boot for task in self._store.with_agent(agent)):
            return False
        lease = self._store.leases([agent])[agent]
        if lease.get("boot") != boot:
            return True
        return to_seconds(lease["startedAt"]) + self._late > self._store.now()

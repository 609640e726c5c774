"""Periodic duties: take back lost tasks, start delayed ones, fail those that wait too long, delete old ones.

The DependencyScan starts or skips a task that needs other tasks, as soon as the needed tasks have ended.
"""

import logging
import os
import threading
from collections.abc import Callable

from common.domain.result import Reason
from common.domain.status import Answer
from common.executors.commands import marker_variables
from common.executors.containment.orphans import kill_marked
from common.features.basic_store import BasicStore
from common.process.service import LONG_WAIT, Service
from common.store import BATCH
from common.store.core import CoreStore

log = logging.getLogger("dts.scans")
LISTEN = 1.0
"""Seconds for which one step of the DependencyScan waits for its bell, if the wait can't be interrupted."""


class RecoveryScan(Service):
    """Requeues the tasks of earlier boots of this agent, whose leases are over.

    The scan waits until `inherited` is set. By then, the results that the earlier boots left on disk are reported.
    """

    name = "recover"

    def __init__(self, store: CoreStore, agent: str, boot: str, inherited: threading.Event) -> None:
        self._store, self._agent, self._boot, self._inherited = store, agent, boot, inherited

    def step(self) -> float:
        if not self._inherited.is_set():
            return 0.05
        # This boot holds the lease, so the leases of this agent's earlier boots have ended.
        left = [task for task in self._store.with_agent(self._agent) if task.boot != self._boot]
        for task in left:
            # End the task's processes before its next attempt can start.
            kill_marked(marker_variables(task), spare=os.getpid())
        answers = self._store.requeue(left, Reason.AGENT_LOST, self._agent)
        for task, (answer, after) in zip(left, answers, strict=True):
            if answer is Answer.OK:
                log.warning(
                    "taken back from an earlier boot: now %s",
                    after,
                    extra={"task_id": task.task_id, "attempt": task.attempt},
                )
        return 2.0


SWEEP_EVERY = 5
"""The PromotionScan searches for ready tasks that are in no queue once in this many steps. Such tasks exist only if
somebody edits Redis by hand.
"""


class PromotionScan(Service):
    """Makes delayed tasks ready when their time has come. Also repairs ready tasks that are in no queue."""

    name = "promote"

    def __init__(self, store: CoreStore, agent: str) -> None:
        self._store, self._agent = store, agent
        self._rank, self._steps = 0, 0

    def step(self) -> float:
        while self._store.promote(self._agent) == BATCH:
            pass
        self._steps += 1
        if self._steps % SWEEP_EVERY == 1:
            self._sweep()
        return 0.2

    def _sweep(self) -> None:
        # Check a part of the index each time, so that a million waiting tasks cost no more than a few.
        back, looked = self._store.enqueue(self._agent, self._rank)
        # Tasks that are back in the queue have left this index, so the next part begins at a lower rank.
        self._rank = self._rank + looked - back if looked == BATCH else 0
        if back:
            log.warning("%d waiting tasks were in no queue; they are in it again", back)


class ExpiryScan(Service):
    """Ends tasks that have not started by their deadline."""

    name = "expire"

    def __init__(self, store: CoreStore, agent: str) -> None:
        self._store, self._agent = store, agent

    def step(self) -> float:
        ended, looked = self._store.expire(self._agent)
        if ended:
            log.info("%d tasks failed, because they did not start in time", ended)
        return 0 if looked == BATCH else 0.2


class PurgeScan(Service):
    """Deletes ended tasks and entries of the audit log when their retention is over."""

    name = "purge"

    def __init__(self, store: BasicStore, agent: str) -> None:
        self._store, self._agent = store, agent

    def step(self) -> float:
        gone = self._store.purge(self._agent) + self._store.trim_audit()
        return 0 if gone else 10.0


class DependencyScan(Service):
    """Makes a task ready, or skips it, as soon as the tasks that it needs have ended.

    `bell` waits up to the given number of seconds until a needed task has ended, and returns whether one has. The
    script `promote` reads everything from the store, so any process may repeat it. `PromotionScan` runs that script
    too, and so finishes the work that a killed process left behind.
    """

    name = "judge"

    def __init__(self, store: CoreStore, by: str, bell: Callable[[float], bool]) -> None:
        self._store, self._by, self._bell = store, by, bell

    def step(self) -> float:
        if self._bell(LONG_WAIT if self.interrupt else LISTEN):
            while self._store.promote(self._by) == BATCH:
                pass
        return 0

"""Periodic scans: requeue lost tasks, start delayed ones, fail those that wait too long, delete old ones.

The DependencyScan starts or skips a task that needs other tasks, as soon as the needed tasks have ended.

A boot is one run of an agent, from its start until it stops or loses its lease. Each boot has a new id.
"""

import logging
import os
import threading
from collections.abc import Callable

from common.domain.result import Reason
from common.domain.status import Answer
from common.executors.commands import marker_variables
from common.executors.containment.orphans import kill_by_environment
from common.features.basic_store import BasicStore
from common.process.service import INTERRUPTIBLE_WAIT, Service
from common.store import SCRIPT_BATCH_SIZE
from common.store.core import CoreStore

log = logging.getLogger("dts.scans")

# All times are in seconds.
RECOVERY_INTERVAL = 2.0
BOOT_RECOVERY_POLL_INTERVAL = 0.05
PROMOTION_INTERVAL = 0.2
EXPIRY_INTERVAL = 0.2
PURGE_INTERVAL = 10.0
WAKEUP_TIMEOUT = 1.0
"""How long one step of the DependencyScan waits for its wake-up signal, if the wait can't be interrupted."""
STEPS_PER_SWEEP = 5
"""The PromotionScan searches for ready tasks that are in no queue once in this many steps. Such tasks exist only if
somebody edits Redis by hand.
"""


class RecoveryScan(Service):
    """Requeues the tasks of earlier boots of this agent, whose leases are over.

    The scan waits until `boot_recovery_done` is set. By then, the results that the earlier boots left on disk
    are reported.
    """

    name = "recover"

    def __init__(self, store: CoreStore, agent: str, boot_id: str, boot_recovery_done: threading.Event) -> None:
        self._store = store
        self._agent_id = agent
        self._boot_id = boot_id
        self._boot_recovery_done = boot_recovery_done

    def step(self) -> float:
        """Requeue the tasks that this agent was running before it restarted."""
        if not self._boot_recovery_done.is_set():
            return BOOT_RECOVERY_POLL_INTERVAL
        # This boot holds the lease, so the leases of this agent's earlier boots have ended.
        lost_tasks = [task for task in self._store.in_flight_tasks(self._agent_id) if task.boot != self._boot_id]
        for task in lost_tasks:
            # End the task's processes before its next attempt can start. Their environment variables identify them.
            kill_by_environment(marker_variables(task), except_pid=os.getpid())
        outcomes = self._store.requeue(lost_tasks, Reason.AGENT_LOST, self._agent_id)
        for task, (answer, new_status) in zip(lost_tasks, outcomes, strict=True):
            if answer is Answer.OK:
                log.warning(
                    "taken back from an earlier boot: now %s",
                    new_status,
                    extra={"task_id": task.task_id, "attempt": task.attempt},
                )
        return RECOVERY_INTERVAL


class PromotionScan(Service):
    """Makes delayed tasks ready when their time has come. Also repairs ready tasks that are in no queue."""

    name = "promote"

    def __init__(self, store: CoreStore, agent: str) -> None:
        """Set up the periodic scan that queues delayed tasks when they are due. `agent` is the id of this agent."""
        self._store = store
        self._agent_id = agent
        # The scan also pages through all PENDING tasks, to find those that are missing from their queue.
        self._pending_tasks_offset = 0
        self._step_count = 0

    def step(self) -> float:
        """Queue the delayed tasks that are due. Every few steps, also repair tasks that are in no queue."""
        _promote_due_tasks(self._store, self._agent_id)
        self._step_count += 1
        # Comparing with 1 includes the first step.
        if self._step_count % STEPS_PER_SWEEP == 1:
            self._restore_queue_entries()
        return PROMOTION_INTERVAL

    def _restore_queue_entries(self) -> None:
        """Check the next page of PENDING tasks, and requeue those that are missing from their queue.

        A task's status and its queue entry are stored under different keys. If the queue is lost, the task is still
        PENDING, but no agent would ever take it.
        """
        # Check only one page each time, so that a million waiting tasks cost no more than a few.
        requeued, checked = self._store.restore_queue_entries(self._agent_id, self._pending_tasks_offset)
        reached_end = checked != SCRIPT_BATCH_SIZE
        if reached_end:
            self._pending_tasks_offset = 0
        else:
            # The offset is a position in the list of PENDING tasks. A requeued task may start at once and leave that
            # list, which moves all later tasks forward. So don't count it, or one of those would be skipped.
            self._pending_tasks_offset += checked - requeued
        if requeued:
            log.warning("%d waiting tasks were in no queue; they are in it again", requeued)


def _promote_due_tasks(store: CoreStore, actor: str) -> None:
    """Queue all tasks whose delay is over or whose dependencies have ended, one batch at a time."""
    while True:
        promoted = store.promote(actor)
        if promoted != SCRIPT_BATCH_SIZE:
            return


class ExpiryScan(Service):
    """Ends tasks that have not started by their deadline."""

    name = "expire"

    def __init__(self, store: CoreStore, agent: str) -> None:
        self._store = store
        self._agent_id = agent

    def step(self) -> float:
        """Fail one batch of tasks that have missed their start deadline. Returns the seconds until the next step."""
        expired, checked = self._store.expire(self._agent_id)
        if expired:
            log.info("%d tasks failed, because they did not start in time", expired)
        has_more_work = checked == SCRIPT_BATCH_SIZE
        return 0 if has_more_work else EXPIRY_INTERVAL


class PurgeScan(Service):
    """Deletes ended tasks and entries of the audit log when their retention is over."""

    name = "purge"

    def __init__(self, store: BasicStore, agent: str) -> None:
        self._store = store
        self._agent_id = agent

    def step(self) -> float:
        """Delete one batch of old tasks and audit entries. Returns the seconds until the next step."""
        deleted_tasks = self._store.purge(self._agent_id)
        deleted_entries = self._store.trim_audit()
        if deleted_tasks or deleted_entries:
            return 0
        return PURGE_INTERVAL


class DependencyScan(Service):
    """Makes a task ready, or skips it, as soon as the tasks that it needs have ended.

    `wait_for_wakeup` waits up to the given number of seconds until a needed task has ended, and returns whether one
    has. The script `promote` reads everything from the store, so any process may repeat it. `PromotionScan` runs that
    script too, and so finishes the work that a killed process left behind.
    """

    name = "judge"

    def __init__(self, store: CoreStore, actor: str, wait_for_wakeup: Callable[[float], bool]) -> None:
        """Set up the service that queues tasks when their dependencies have ended.

        `actor` is the name of this process in the tasks' history. `wait_for_wakeup(seconds)` blocks until a dependency
        ends, and returns False after a timeout.
        """
        self._store = store
        self._actor = actor
        self._wait_for_wakeup = wait_for_wakeup

    def step(self) -> float:
        """Wait until a task ends that other tasks depend on, and then queue or skip those tasks."""
        # A long wait would delay a shutdown. So it needs `interrupt`, an optional function that ends the wait.
        timeout = INTERRUPTIBLE_WAIT if self.interrupt else WAKEUP_TIMEOUT
        needed_task_ended = self._wait_for_wakeup(timeout)
        if needed_task_ended:
            _promote_due_tasks(self._store, self._actor)  # `_actor` names this process in the tasks' history
        return 0

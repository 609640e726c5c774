"""The service of every task-manager that carries out repairs and backfills."""

import time
from collections.abc import Sequence

from common.clock import SystemClock
from common.features.audit.recording import AuditRecorder, audit_entry
from common.process.service import Service
from common.process.tokens import Tokens
from common.startup.resources import Resources
from common.store.tasks import TaskStore
from stage5_ops.automation.repairs.execution import Execution
from stage5_ops.automation.repairs.keys import RUNNING
from stage5_ops.automation.repairs.reasons import reason
from stage5_ops.automation.repairs.starter_access import StarterAccess
from stage5_ops.automation.repairs.store import RepairStore, StoredRepair

SHORTEST_POLL_INTERVAL = 0.004
LONGEST_POLL_INTERVAL = 0.5
POLL_DELAY_SHARE = 0.2
"""Polling adds up to this share to the time of a run. So quick runs follow each other quickly."""


class Repairer(Service):
    """Several task-managers may run it at once."""

    name = "repairs"

    def __init__(self, store: TaskStore, file_tokens: Tokens | None = None) -> None:
        self._store = store
        self._repairs = RepairStore(store)
        self._access = StarterAccess(store, file_tokens)
        self._audit = AuditRecorder(store, SystemClock())
        self._executions: dict[str, Execution] = {}
        self._last_move = 0.0

    def step(self) -> float:
        repairs = self._repairs.running()
        if not repairs or self._store.hold():
            # After a restore, items may be back in earlier states.
            self._executions.clear()
            return LONGEST_POLL_INTERVAL
        for ended_id in self._executions.keys() - {repair.repair_id for repair in repairs}:
            del self._executions[ended_id]
        for repair in repairs:
            self._stop_if_needed(repair)
            if self._advance(repair):
                self._last_move = time.monotonic()
        interval = (time.monotonic() - self._last_move) * POLL_DELAY_SHARE
        return min(max(interval, SHORTEST_POLL_INTERVAL), LONGEST_POLL_INTERVAL)

    def _stop_if_needed(self, repair: StoredRepair) -> None:
        if not repair.counts["waiting"]:
            return
        if repair.stopped_by:
            self._repairs.stop(repair, repair.stopped_by, reason("stopped"))
        elif why := self._access.why_lost(repair):
            self._repairs.stop(repair, "server", reason("no-access", why))
            self._audit.record([audit_entry("repair.stop", [repair.repair_id], "server")])

    def _advance(self, summary: StoredRepair) -> bool:
        """Returns whether an item has changed its state."""
        repair_id = summary.repair_id
        execution = self._executions.get(repair_id)
        if not execution or execution.is_ahead_of(summary):
            self._repairs.take_items(repair_id)
            repair = self._repairs.get(repair_id)
            if not repair:
                return False
            execution = self._executions[repair_id] = Execution(self._store, repair)
        return execution.advance()


def manager_services(resources: Resources, store: TaskStore) -> Sequence[Service]:
    """Return the services of this plug-in."""
    path = resources.settings.api_tokens
    repairer = Repairer(store, Tokens(path, "", SystemClock()) if path else None)
    return [resources.waker.work(store.keys.namespace + RUNNING).subscribe(repairer)]

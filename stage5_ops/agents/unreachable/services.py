"""The background service of every task-manager that notices when an unreachable agent is back."""

from collections.abc import Sequence

from common.process.service import Service
from common.startup.resources import Resources
from common.store.tasks import TaskStore
from stage5_ops.agents.unreachable.store import UnreachableStore

SCAN_INTERVAL = 2.0
"""Seconds between two rounds."""


class UnreachableScan(Service):
    """Keeps tasks:unreachable up to date. It only affects what is shown, and never releases a task."""

    name = "unreachable"

    def __init__(self, store: TaskStore) -> None:
        self._store = UnreachableStore(store)

    def step(self) -> float:
        self._store.forget_returned()
        return SCAN_INTERVAL


def manager_services(resources: Resources, store: TaskStore) -> Sequence[Service]:
    """Return the services of this plug-in."""
    return [resources.waker.work(store.keys.unreachable).subscribe(UnreachableScan(store))]

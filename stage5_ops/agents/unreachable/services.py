"""The background service of every task-manager that notices when an unreachable agent is back. Internal."""

from collections.abc import Sequence

from common.process.service import UNTIL_WOKEN, Service
from common.startup.resources import Resources
from common.store.tasks import TaskStore
from stage5_ops.agents.unreachable.store import UnreachableStore
from stage5_ops.base.work_watch import WatchedService

EVERY = 2.0
"""Seconds between two rounds."""


class UnreachableScan(WatchedService):
    """Keeps tasks:unreachable up to date. It only affects what is shown, and never releases a task."""

    name = "unreachable"

    def __init__(self, store: TaskStore) -> None:
        super().__init__(store.keys.unreachable)
        self._store = UnreachableStore(store)

    def step(self) -> float:
        self._store.forget_returned()
        return UNTIL_WOKEN if self.may_rest else EVERY


def manager_services(_resources: Resources, store: TaskStore) -> Sequence[Service]:
    """Return the services of this plug-in."""
    return [UnreachableScan(store)]

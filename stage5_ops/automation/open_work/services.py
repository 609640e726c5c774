"""The service of every task-manager that keeps open work correct during an upgrade. Internal."""

from collections.abc import Sequence
from itertools import count

from common.process.service import Service
from common.startup.resources import Resources
from common.store.tasks import TaskStore
from stage5_ops.automation.open_work.store import OpenWorkStore

SCAN_INTERVAL = 16.0


class OpenWorkScan(Service):
    """Records the ends of runs that older processes have stored, and forgets runs of removed jobs. Several may run."""

    name = "open-work"

    def __init__(self, store: TaskStore) -> None:
        self._store = store
        self._rounds = count()

    def step(self) -> float:
        if not self._store.hold():
            OpenWorkStore(self._store).catch_up(next(self._rounds))
        return SCAN_INTERVAL


def manager_services(resources: Resources, store: TaskStore) -> Sequence[Service]:
    """Return the services of this plug-in."""
    return [resources.waker.tasks.subscribe(OpenWorkScan(store))]

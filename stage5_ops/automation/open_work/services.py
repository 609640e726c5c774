"""The services of every task-manager that keep the records of work complete."""

from collections.abc import Sequence
from itertools import count

from common.process.service import Service
from common.startup.resources import Resources
from common.store.tasks import TaskStore
from stage5_ops.automation.open_work.keys import DUE
from stage5_ops.automation.open_work.old_bundles import BundleSearch
from stage5_ops.automation.open_work.store import OpenWorkStore
from stage5_ops.automation.open_work.updates import Updates
from stage5_ops.history.archive.handle import archive_of

SCAN_INTERVAL = 16.0
UPDATE_INTERVAL = 4.0


class OpenWorkScan(Service):
    """Forgets unfinished runs that were deleted. Several may run."""

    name = "open-work"

    def __init__(self, store: TaskStore) -> None:
        self._store = store
        self._rounds = count()

    def step(self) -> float:
        if not self._store.hold():
            OpenWorkStore(self._store).clean_up(next(self._rounds))
        return SCAN_INTERVAL


class OwedWorkScan(Service):
    """Follows changed definitions, and records the work whose times have passed. Several may run."""

    name = "owed-work"

    def __init__(self, store: TaskStore) -> None:
        self._updates = Updates(store)

    def step(self) -> float:
        return 0 if self._updates.catch_up() else UPDATE_INTERVAL


def manager_services(resources: Resources, store: TaskStore) -> Sequence[Service]:
    """Return the services of this plug-in."""
    due = resources.waker.work(due=[store.keys.namespace + DUE])
    archive = archive_of(store)
    of_archive = [BundleSearch(store, archive.objects)] if archive else []
    return [resources.waker.tasks.subscribe(OpenWorkScan(store)), due.subscribe(OwedWorkScan(store)), *of_archive]

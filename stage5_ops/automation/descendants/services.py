"""The background service of this plug-in, which every task-manager runs."""

from collections.abc import Sequence

from common.process.service import Service
from common.startup.resources import Resources
from common.store.tasks import TaskStore
from stage5_ops.automation.descendants.family_store import pass_cancels_on
from stage5_ops.automation.descendants.keys import CANCELS

BETWEEN_BATCHES, REST = 0.02, 1.0


class DescendantCanceller(Service):
    """Finishes the cancels of tasks that have too many descendants for one script. Several may run."""

    name = "descendants"

    def __init__(self, store: TaskStore, by: str) -> None:
        self._store, self._by = store, by

    def step(self) -> float:
        return BETWEEN_BATCHES if pass_cancels_on(self._store, self._by) else REST


def manager_services(resources: Resources, store: TaskStore) -> Sequence[Service]:
    """Return the services of this plug-in."""
    return [
        resources.waker.work(store.keys.namespace + CANCELS).subscribe(DescendantCanceller(store, resources.member))
    ]

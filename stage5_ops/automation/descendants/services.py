"""The background service of this plug-in, which every task-manager runs. Internal."""

import threading
from collections.abc import Collection, Sequence

from common.features.upgrades.versions import SUBMITS
from common.process.service import UNTIL_WOKEN, Service
from common.startup.resources import Resources
from common.store.tasks import TaskStore
from stage5_ops.automation.descendants.family_store import pass_cancels_on

BETWEEN_BATCHES, REST = 0.02, 1.0


class DescendantCanceller(Service):
    """Finishes the cancels of tasks that have too many descendants for one script. Several may run."""

    name = "descendants"

    def __init__(self, store: TaskStore, by: str, used: Collection[str] = (SUBMITS,)) -> None:
        """It sends no command until SUBMITS is among the `used` features."""
        self._store, self._by, self._used = store, by, used
        self.wakeup: threading.Event = threading.Event()

    def step(self) -> float:
        if SUBMITS not in self._used:
            return UNTIL_WOKEN
        return BETWEEN_BATCHES if pass_cancels_on(self._store, self._by) else REST


def manager_services(resources: Resources, store: TaskStore) -> Sequence[Service]:
    """Return the services of this plug-in."""
    canceller = DescendantCanceller(store, resources.member, resources.used_features)
    resources.feature_wakeups.append(canceller.wakeup)
    return [canceller]

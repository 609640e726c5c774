"""The background service of every task-manager that updates the default quotas of projects."""

from collections.abc import Sequence

from common.process.service import SLEEP_UNTIL_WOKEN, Service
from common.startup.resources import Resources
from common.store.tasks import TaskStore
from stage5_ops.automation.projects.store import ProjectStore


class DefaultQuotas(Service):
    """Applies DTS_PENDING_BOUND once, so that the task-manager which started last decides."""

    name = "quotas"

    def __init__(self, store: TaskStore) -> None:
        self._projects, self._done = ProjectStore(store), False

    def step(self) -> float:
        if not self._done:
            self._projects.update_defaults()
            self._done = True
        return SLEEP_UNTIL_WOKEN


def manager_services(_resources: Resources, store: TaskStore) -> Sequence[Service]:
    """Return the services of this plug-in."""
    return [DefaultQuotas(store)]

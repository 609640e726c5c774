"""The background service of every task-manager that notices when an unreachable agent is back. Internal."""

from collections.abc import Sequence

from common.domain.batches import batches
from common.process.service import UNTIL_WOKEN, Service
from common.startup.resources import Resources
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from common.store.writing import BATCH
from common.transports.redis.client import redis_errors
from stage5_ops.base.work_watch import WatchedService

EVERY = 2.0
"""Seconds between two rounds."""


class UnreachableScan(WatchedService):
    """Keeps tasks:unreachable up to date. It only affects what is shown, and never releases a task."""

    name = "unreachable"

    def __init__(self, store: TaskStore) -> None:
        super().__init__(store.keys.unreachable)
        self._store, self._scripts = store, Scripts(store.redis, store.keys, f"{__package__}.scripts")

    def step(self) -> float:
        keys = self._store.keys
        with redis_errors():
            task_ids = [str(task_id) for task_id in self._store.redis.zrange(keys.unreachable, 0, -1)]
        used = [keys.unreachable, keys.task_prefix, keys.agent("")]
        for batch in batches(task_ids, BATCH):
            self._scripts.call("forget_unreachable", "", used, batch)
        return UNTIL_WOKEN if self.may_rest else EVERY


def manager_services(_resources: Resources, store: TaskStore) -> Sequence[Service]:
    """Return the services of this plug-in."""
    return [UnreachableScan(store)]

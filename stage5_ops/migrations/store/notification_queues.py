"""Format 4: the new notifications of the project `default` are in one sorted set.

Earlier releases had two more, for the notifications that task-managers of 0.2.0 and of 0.5.0 would have sent wrongly.
"""

from collections.abc import Callable

from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from stage5_ops.automation.notifications.keys import NotificationKeys

KEYS = ("notifications:due:0.3", "notifications:due:0.6")


def migrate(store: TaskStore, _progress: Callable[[str], object]) -> None:
    """Merge the sets."""
    keys = [NotificationKeys(store.keys).notifications_due, *(store.keys.namespace + name for name in KEYS)]
    Scripts(store.redis, store.keys, "stage5_ops.migrations.scripts").call("merge_due", "", keys, [])

"""Format 3: the leader's epoch is in one key, and `features:used` no longer has the names that only separated releases.

The epoch's key has a new name, because 0.25.0 overwrites `leader:epoch` even while it refuses to start.
"""

from collections.abc import Callable

from common.features.upgrades.versions import STEPS
from common.redis_client.connect import redis_errors
from common.redis_client.when_full import write_when_full
from common.store.scripts import Scripts
from common.store.tasks import TaskStore

KEYS = ("leader:epoch", "leader:epoch:current")
REMOVED_FEATURES = (
    *("notify-0.3", "notify-0.5", "notify-0.6", "agent-labels", "long-leases", "reminders", "repair-options"),
    *("params-0.6", "params-0.7", "allowEmpty", "from", "hook", "after", "anyInput", "title", "repair", "once"),
    *("oneAtATime", "oneAtATime:task", "default", "params:lists", "reruns", "sharedValues", "undoes:always"),
    "releases",
)


def migrate(store: TaskStore, _progress: Callable[[str], object]) -> None:
    """Move the epoch, and remove the names."""
    keys = [store.keys.epoch, *(store.keys.namespace + name for name in KEYS)]
    Scripts(store.redis, store.keys, "stage5_ops.migrations.scripts").call("move_epoch", "", keys, [])
    # All others came together with a feature that still keeps stages 2 to 4 out.
    if "releases" in store.used_features():
        write_when_full(store.redis, "SADD", store.keys.used_features, STEPS)
    with redis_errors():
        store.redis.srem(store.keys.used_features, *REMOVED_FEATURES)

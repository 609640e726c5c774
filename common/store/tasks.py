"""TaskStore: stores tasks in Redis. Each change is atomic and fenced, and runs in one Lua script."""

from redis import Redis

from common.moved import moved_members
from common.store.attempts import AttemptOperations, LeaderOperations
from common.store.audit import AuditLog
from common.store.features import Features
from common.store.maintenance import MaintenanceOperations
from common.store.metrics import MetricsHistory
from common.store.scheduling import ScheduleOperations
from common.store.watches import WatchOperations


@moved_members
class TaskStore(
    LeaderOperations,
    AttemptOperations,
    MaintenanceOperations,
    ScheduleOperations,
    AuditLog,
    Features,
    MetricsHistory,
    WatchOperations,
):
    """All operations on tasks (common.domain.status.Verb). Batches take one round trip per 200 tasks.

    Thread-safe. A call raises Unavailable if nothing was done, and Unanswered if it may have taken effect. Every call
    except `claim` can be repeated safely. `by` is the caller's name in the history.
    """

    @property
    def redis(self) -> Redis:
        """The Redis client, with which plug-ins store their own keys."""
        return self._redis

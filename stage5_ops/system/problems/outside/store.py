"""Checks that the store accepts writes, and reads the schedule and the message that are due first."""

from common.features.queries.agents import scored_members
from common.features.stage5.teams.projects import DEFAULT_PROJECT
from common.redis_client.connect import redis_errors
from common.store.tasks import TaskStore
from stage5_ops.automation.notifications.keys import NotificationKeys


def check_writable(store: TaskStore) -> None:
    """Raise Unavailable if the store is unavailable, full or read-only. Changes nothing."""
    with redis_errors():
        # The key never exists, so XX writes nothing. Redis refuses the command like any other write.
        store.redis.set(f"{store.keys.namespace}problems:probe", "", xx=True)


def first_due_schedule(store: TaskStore) -> tuple[str, float] | None:
    """Return the schedule that the leader should have checked first, and since when (ms). Raises Unavailable."""
    return _first_due(store, store.keys.schedules)


def first_due_message(store: TaskStore) -> tuple[str, float] | None:
    """Return the same for new messages about problems, or else for the queues of the server's receivers."""
    keys = NotificationKeys(store.keys)
    return _first_due(store, keys.notifications_due) or _first_due(store, keys.next_prefix + DEFAULT_PROJECT)


def _first_due(store: TaskStore, key: str) -> tuple[str, float] | None:
    with redis_errors():
        due = store.redis.zrangebyscore(key, "-inf", store.now() * 1000, 0, 1, withscores=True)
    return next(iter(scored_members(due)), None)

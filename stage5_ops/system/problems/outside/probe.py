"""Checks that the store accepts writes. Internal."""

from common.store.tasks import TaskStore
from common.transports.redis.client import redis_errors


def check_writable(store: TaskStore) -> None:
    """Raise Unavailable if the store is away, full or read-only. Changes nothing."""
    with redis_errors():
        # The key never exists, so XX writes nothing. Redis refuses the command like any other write.
        store.redis.set(f"{store.keys.namespace}problems:probe", "", xx=True)

"""Reads the logs of attempts in Redis as bytes. A log that has left Redis is empty.

All functions raise Unavailable.
"""

from collections.abc import Sequence

from common.domain.output import as_bytes
from common.domain.task import Task
from common.redis_client.connect import redis_errors
from common.store.tasks import TaskStore


def log_size(store: TaskStore, task_id: str, attempt: int) -> int:
    """Return how many bytes an attempt's log has."""
    with redis_errors():
        return int(store.redis.strlen(store.keys.log(task_id, attempt)))


def total_log_size(store: TaskStore, tasks: Sequence[Task]) -> int:
    """Return how many bytes the logs of all attempts of these tasks have, in one round trip."""
    with redis_errors(), store.redis.pipeline(transaction=False) as pipe:
        for task in tasks:
            for attempt in range(1, task.attempt + 1):
                pipe.strlen(store.keys.log(task.task_id, attempt))
        return sum(pipe.execute())


def log_bytes(store: TaskStore, task_id: str, attempt: int, start: int, end: int) -> bytes:
    """Return the bytes [start:end] of an attempt's log."""
    with redis_errors():
        return as_bytes(str(store.redis.getrange(store.keys.log(task_id, attempt), start, end - 1)))

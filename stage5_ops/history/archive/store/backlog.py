"""Reads from Redis how much waits to be archived. Needs neither the database nor its libraries."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from redis import Redis

from common.features.queries.overview import Health
from common.redis_client.connect import redis_errors
from common.redis_client.fields import names_of
from common.store.keys import Keys
from stage5_ops.base.overview import ArchiveState
from stage5_ops.base.store.tasks import StoredTask
from stage5_ops.history.archive.keys import ArchiveKeys

SAMPLE = 200
"""The output of so many waiting tasks is measured. That of the others is estimated from them."""


@dataclass(frozen=True, slots=True)
class Backlog:
    """The state of archiving, the same for all task-managers."""

    archive_id: str
    tasks: int
    """How many ended tasks wait, without the `failed` ones."""
    oldest_seconds: float
    output_bytes: int
    """About how much output the waiting tasks have."""
    failed: int
    """How many tasks can't be archived because of their data. They stay in Redis, and are tried again."""
    archived: int
    """How many revisions of tasks were archived so far."""
    last_error: str
    """Why the last try failed; '' if it worked."""
    failure: str
    """Why the newest of the `failed` tasks failed."""

    def state(self, parts: list[Health]) -> ArchiveState:
        """Return the `archive` of an overview."""
        return {
            "parts": parts,
            "waiting": self.tasks,
            "bytes": self.output_bytes,
            "seconds": round(self.oldest_seconds, 1),
            "why": self.last_error,
            "failed": self.failed,
            "failure": self.failure,
        }


def read_backlog(redis: Redis, keys: Keys) -> Backlog | None:
    """Return the backlog, or None if the store has no archive. Raises Unavailable."""
    own = ArchiveKeys(keys)
    with redis_errors(), redis.pipeline(transaction=False) as pipe:
        pipe.get(own.id)
        pipe.time()
        pipe.zcard(own.queue)
        pipe.zcard(own.failed)
        pipe.hgetall(own.state)
        pipe.zrange(own.queue, 0, SAMPLE - 1, withscores=True)
        archive_id, (seconds, micros), tasks, failed, state, first = pipe.execute()
        if not archive_id:
            return None
        for task_id, _ in first:
            pipe.hmget(keys.task(task_id), names_of([StoredTask.output_bytes, StoredTask.output_limit]))
        sizes = [_stored_bytes(fields) for fields in pipe.execute(raise_on_error=False)]
    return Backlog(
        archive_id,
        tasks,
        max(0.0, seconds + micros / 1e6 - first[0][1] / 1000) if first else 0.0,
        sum(sizes) * tasks // max(1, len(sizes)),
        failed,
        int(state.get("archived", 0)),
        state.get("error", ""),
        state.get("failure", "") if failed else "",
    )


def unarchived_tasks(redis: Redis, keys: Keys) -> Mapping[str, float]:
    """Return since when (ms) each ended task waits to be archived, by its id. Raises Unavailable.

    The time is 0 for tasks that could not be archived, because their score changes with each try, and so
    can't be a part of a cursor.
    """
    own = ArchiveKeys(keys)
    with redis_errors(), redis.pipeline(transaction=True) as pipe:
        pipe.zrange(own.failed, 0, -1)
        pipe.zrange(own.queue, 0, -1, withscores=True)
        failed, queued = pipe.execute()
    return dict.fromkeys(failed, 0) | dict(queued)


def _stored_bytes(fields: Any) -> int:
    try:
        return min(map(int, fields))
    except TypeError, ValueError:
        return 0

"""ConsistencyStore: what `dts doctor --history` reads from Redis to compare it with the archive."""

from collections.abc import Iterator, Sequence
from typing import Any

from redis import Redis

from common.redis_client.connect import redis_errors
from common.store.keys import Keys
from dts_tools.doctor.scanning import scan_members
from stage5_ops.base.store.field_reads import read_fields
from stage5_ops.history.archive.keys import ArchiveKeys
from stage5_ops.history.archive.store.progress import COUNTING
from stage5_ops.history.archive.store.tasks import MarkedTask

_MARKED = (
    *(MarkedTask.created_at, MarkedTask.archived_revision, MarkedTask.is_stub),
    *(MarkedTask.job_id, MarkedTask.finished_at),
)


class ConsistencyStore:
    """Thread-safe; raises Unavailable."""

    def __init__(self, redis: Redis, keys: Keys) -> None:
        self._redis, self._keys, self._own = redis, keys, ArchiveKeys(keys)

    def count_left(self) -> int:
        """Return how many tasks are only in the archive."""
        with redis_errors():
            return sum(map(int, self._redis.hvals(self._own.counts)))

    def expected_rows(self) -> int | None:
        """Return how many tasks the archive must have; None if a task-manager is about to correct the counts."""
        with redis_errors(), self._redis.pipeline(transaction=True) as pipe:
            pipe.hvals(self._own.counts)
            pipe.zcard(self._own.kept)
            pipe.hmget(self._own.state, COUNTING)
            counts, kept, (counted, deleting) = pipe.execute()
        return None if deleting or not counted else sum(map(int, counts)) + int(kept)

    def oldest_audit_id(self) -> str:
        """Return the id of the oldest entry of the audit log in Redis; '' if it has none."""
        with redis_errors():
            oldest: Any = self._redis.xrange(self._keys.audit, count=1)
        return oldest[0][0] if oldest else ""

    def archived_ids(self, count: int) -> Iterator[list[str]]:
        """Yield the ids of the archived tasks that still have a hash or a stub, about `count` at a time."""
        for index, prefix in ((self._own.kept, ""), (self._own.stubs, "task:")):
            for members in scan_members(self._redis, index, count):
                yield [member.removeprefix(prefix) for member in members if member.startswith(prefix)]

    def marks(self, task_ids: Sequence[str]) -> list[MarkedTask]:
        """Return the fields of each task that show whether the archive must have a row for it, and which."""
        return [*map(MarkedTask, read_fields(self._redis, map(self._keys.task, task_ids), _MARKED, strict=False))]

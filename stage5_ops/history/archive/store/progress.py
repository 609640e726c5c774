"""ProgressStore: how far the archiving of tasks and of the audit log has come."""

import math
from typing import Any

from redis import Redis

from common.redis_client.connect import redis_errors
from common.redis_client.when_full import write_when_full
from common.store.keys import Keys
from common.store.scripts import Scripts
from stage5_ops.history.archive.keys import ArchiveKeys
from stage5_ops.history.archive.sql.records import AuditRecord
from stage5_ops.history.archive.store.binding import SCRIPTS

COUNTING = ("counted", "deleting")
"""The fields of `archive:state` that show whether `archive:counts` is exact."""


class ProgressStore:
    """Thread-safe; raises Unavailable."""

    def __init__(self, redis: Redis, keys: Keys) -> None:
        self._redis, self._audit, self._keys = redis, keys.audit, ArchiveKeys(keys)
        self._scripts = Scripts(redis, keys, SCRIPTS)

    def call(self, script: str, by: str, archive_id: str, *args: str | int) -> Any:
        """Run one of the scripts that move tasks. Returns None if the store has no archive, or another."""
        return self._scripts.call(script, by, [], [archive_id, *args])

    def now_ms(self) -> int:
        """Return the time of Redis."""
        with redis_errors():
            seconds, micros = self._redis.time()
        return int(seconds * 1000 + micros // 1000)

    def border(self) -> float:
        """Return a time in ms, by which all tasks that have left Redis were created and had ended; 0 if none has."""
        # A cancel reads this, and a full Redis 7.0 refuses even the reads of a transaction.
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            pipe.exists(self._keys.id)
            pipe.hget(self._keys.state, "leftUntil")
            bound, until = pipe.execute()
        if not bound:
            return 0
        return math.inf if until is None else float(until)

    def left_counts(self) -> dict[str, int]:
        """Return how many tasks are only in the archive, by their status."""
        with redis_errors():
            return {str(status): int(count) for status, count in self._redis.hgetall(self._keys.counts).items()}

    def needs_count(self) -> bool:
        """Return whether the tasks that are only in the archive have to be counted again."""
        with redis_errors():
            counted, deleting = self._redis.hmget(self._keys.state, COUNTING)
        return bool(deleting or not counted)

    def unarchived_audit(self, limit: int) -> list[AuditRecord]:
        """Return the oldest entries of the audit log that the archive lacks."""
        with redis_errors():
            last = self._redis.hget(self._keys.state, "audit")
            entries: Any = self._redis.xrange(self._audit, f"({last!s}" if last else "-", count=limit)
        return [AuditRecord(*entry) for entry in entries]

    def note_error(self, error: str) -> None:
        """Store why archiving fails, for metrics and `dts doctor`; '' means that it works."""
        write_when_full(self._redis, "HSET", self._keys.state, "error", error[:500])

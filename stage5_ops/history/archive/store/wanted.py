"""WantedStore: the archived tasks whose results waiting tasks need, and the way back for their logs. Internal."""

import secrets
from collections.abc import Iterable

from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from common.transports.redis.client import redis_errors
from stage5_ops.base.store.tasks import StoredTask
from stage5_ops.history.archive.keys import ArchiveKeys
from stage5_ops.history.archive.sql.records import ArchivedOutput

ABANDONED_AFTER = 300
"""After how many seconds Redis deletes the part of a log that a killed task-manager has left."""


class WantedStore:
    """Thread-safe; raises Unavailable. Repeating a call is safe."""

    def __init__(self, store: TaskStore) -> None:
        self._redis, self._keys, self._own = store.redis, store.keys, ArchiveKeys(store.keys)
        self._scripts = Scripts(store.redis, store.keys, f"{__package__}.scripts")
        self.work_key = self._own.wanted
        """It exists while a result is wanted."""

    def any_wanted(self) -> bool:
        """Return whether a task waits for a result in the archive."""
        with redis_errors():
            return bool(self._redis.exists(self._own.wanted))

    def wanted(self, limit: int) -> list[str]:
        """Return the ids of up to `limit` tasks whose results are wanted."""
        return list(self._scripts.call("wanted", "", [self._own.wanted], [limit]))

    def note_problem(self, task_id: str, problem: str) -> bool:
        """Store why a task's result can't be read. Returns whether that reason is new."""
        with redis_errors():
            known = self._redis.hget(self._own.wanted, task_id)
            self._redis.hset(self._own.wanted, task_id, problem)
        return known != problem

    def unreadable_need(self, task_id: str) -> tuple[str, str] | None:
        """Return the task that this one waits for, and why its result can't be read; None if there is no such task."""
        with redis_errors():
            need = str(self._redis.hget(self._keys.task(task_id), StoredTask.waits_for.name) or "")
            problem = need and str(self._redis.hget(self._own.wanted, need) or "")
        return (need, problem) if problem else None

    def copy_log(self, pieces: Iterable[tuple[int, bytes]]) -> str:
        """Write the pieces of a log at their offsets into a new key that expires, and return that key."""
        key = self._own.returning(secrets.token_hex(8))
        for start, data in pieces:
            with redis_errors(), self._redis.pipeline(transaction=True) as pipe:
                pipe.setrange(key, start, data)
                pipe.expire(key, ABANDONED_AFTER)
                pipe.execute()
        return key

    def return_output(self, task_id: str, created_at: str, revision: int, output: ArchivedOutput, copy: str) -> str:
        """Make the key from `copy_log` the log of the task's attempt. Returns the answer of return_output.lua."""
        keys = [self._own.wanted, self._own.output, self._keys.task(task_id), copy]
        args: list[str | int] = [task_id, created_at, revision, output.attempt, output.size]
        return str(self._scripts.call("return_output", "", keys, args))

"""WantedStore: the archived tasks whose results waiting tasks need, and the way back for their logs."""

import json
import logging
import secrets
from collections.abc import Iterable
from typing import NamedTuple

from common.redis_client.connect import redis_errors
from common.redis_client.when_full import write_when_full
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from stage5_ops.base.store.tasks import StoredTask
from stage5_ops.history.archive.keys import ArchiveKeys
from stage5_ops.history.archive.sql.records import ArchivedOutput

log = logging.getLogger("dts.archive")

ABANDONED_AFTER = 300
"""After how many seconds Redis deletes the part of a log that a killed task-manager has left."""
UNREADABLE_FOR = 15
"""For how many seconds `dts get --explain` shows that a running task can't get its input. Its agent asks more often."""


class Wanted(NamedTuple):
    """A task whose result has to come back."""

    task_id: str
    with_log: bool
    lacking_bytes: int
    """The size of all logs that the waiting task still lacks; 0 if that is not known."""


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

    def wanted(self, limit: int) -> list[Wanted]:
        """Return up to `limit` tasks whose results are wanted."""
        found = self._scripts.call("wanted", "", [self._own.wanted], [limit])
        return [Wanted(task_id, bool(with_log), int(lacking)) for task_id, with_log, lacking in found]

    def note_problem(self, task_id: str, problem: str) -> bool:
        """Store why a task's result can't be read. Returns whether that reason is new."""
        with redis_errors():
            known = self._redis.hget(self._own.wanted, task_id)
            self._redis.hset(self._own.wanted, task_id, problem)
        return known != problem

    def note_unreadable(self, task_id: str, need: str, problem: str) -> None:
        """Store why a running task can't get the log of a task that it needs, and log that once."""
        key = self._own.unreadable(task_id)
        with redis_errors():
            is_new = not self._redis.exists(key)
        if is_new:
            log.warning("%s waits for the output of %s, which can't be read: %s", task_id, need, problem)
        write_when_full(self._redis, "SET", key, json.dumps([need, problem]), "EX", str(UNREADABLE_FOR))

    def unreadable_need(self, task_id: str) -> tuple[str, str] | None:
        """Return the task that this one waits for, and why its result can't be read; None if there is no such task."""
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            pipe.hget(self._keys.task(task_id), StoredTask.waits_for.name)
            pipe.hget(self._own.held, task_id)
            pipe.get(self._own.unreadable(task_id))
            waits_for, held_for, unreadable = pipe.execute()
            if unreadable:
                need, problem = json.loads(unreadable)
                return need, problem
            need = waits_for or held_for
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

    def finish_without_log(self, task_id: str) -> str:
        """Like `return_output`, for a task whose log stays in the archive."""
        keys = [self._own.wanted, self._own.output, self._keys.task(task_id), self._own.returning("none")]
        return str(self._scripts.call("return_output", "", keys, [task_id, "", 0, "", 0]))

"""Internal. Brings results back into Redis for the tasks that need them.

Agents read $TASK_NEEDS from Redis, or through a task-manager. So that none of them needs the archive, whatever its
version, a task waits until its needs are back (stage5/archive.lua). They stay until it has ended.
"""

import logging
import secrets

from common.domain.errors import CorruptTask, Unavailable
from common.process.service import UNTIL_WOKEN
from common.store.scripts import Scripts
from common.transports.redis.client import redis_errors
from stage5_ops.base.work_watch import WatchedService
from stage5_ops.history.archive.keys import DELETED, STUB, ArchiveKeys
from stage5_ops.history.archive.reading.source import key_of, lost_row
from stage5_ops.history.archive.reading.store import ArchivedStore
from stage5_ops.history.archive.reading.tasks import has_left
from stage5_ops.history.archive.sql.records import ArchivedOutput

log = logging.getLogger("dts.archive")

BATCH = 20
IDLE, AFTER_ERROR = 0.5, 2.0
"""Seconds until the next step."""
PIECE = 1_048_576
"""How many bytes to write with one command, so that Redis serves other clients in between."""
ABANDONED_AFTER = 300
"""After how many seconds Redis deletes the part of a log that a killed task-manager has left."""


class NeedsRestorer(WatchedService):
    """All task-managers run it; doing the same twice is harmless."""

    name = "archive-needs"

    def __init__(self, store: ArchivedStore) -> None:
        self._store, self._keys = store, ArchiveKeys(store.keys)
        super().__init__(self._keys.wanted)
        self._scripts = Scripts(store.redis, store.keys, f"{__package__}.scripts")

    def step(self) -> float:
        with redis_errors():
            if not self._store.redis.exists(self._keys.wanted):
                return UNTIL_WOKEN if self.may_rest else IDLE
        done = [self._try(task_id) for task_id in self._scripts.call("wanted", "", [self._keys.wanted], [BATCH])]
        return 0 if "OK" in done else AFTER_ERROR if "FAILED" in done else IDLE

    def _try(self, task_id: str) -> str:
        try:
            return self._restore(task_id)
        except (Unavailable, CorruptTask) as error:
            # `dts explain` shows it. Starting without the input would be worse than waiting.
            with redis_errors():
                known = self._store.redis.hget(self._keys.wanted, task_id)
                self._store.redis.hset(self._keys.wanted, task_id, str(error))
            if known != str(error):
                log.warning("tasks wait for the result of %s, which can't be read: %s", task_id, error)
            return "FAILED"

    def _restore(self, task_id: str) -> str:
        (fields,) = self._store.known_fields([task_id], "createdAt")
        if STUB in fields and DELETED not in fields and not self._store.restorer.bring_back([task_id]):
            raise Unavailable("a newer task has an id of its workflow; cancel the task that needs it")
        (fields,) = self._store.known_fields([task_id], "createdAt", "attempt")
        attempt, key, revision = int(fields.get("attempt") or 0), key_of(task_id, fields), 0
        output = ArchivedOutput(attempt, 0)
        if attempt and not has_left(fields):
            row = self._store.source.ask(lambda database: database.tasks([key])).get(key)
            if row is None:
                raise lost_row(task_id)
            revision, output = row.revision, next((one for one in row.outputs if one.attempt == attempt), output)
        keys = [self._keys.wanted, self._keys.output, self._store.keys.task(task_id), self._copy(output)]
        args: list[str | int] = [task_id, fields.get("createdAt", ""), revision, attempt, output.size]
        return str(self._scripts.call("return_output", "", keys, args))

    def _copy(self, output: ArchivedOutput) -> str:
        """Copy a log to a new key, and return that."""
        key = self._keys.returning(secrets.token_hex(8))
        for start in range(0, output.size, PIECE):
            data = self._store.source.output(output, start, start + PIECE)
            with redis_errors(), self._store.redis.pipeline(transaction=True) as pipe:
                pipe.setrange(key, start, data)
                pipe.expire(key, ABANDONED_AFTER)
                pipe.execute()
        return key

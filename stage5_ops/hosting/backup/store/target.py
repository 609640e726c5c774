"""RestoreTarget: the Redis that a restore writes to."""

from collections.abc import Iterator, Sequence

from redis import exceptions

from common.domain.output import as_bytes
from common.redis_client.connect import redis_errors
from common.redis_client.errors import find_error_rule
from common.store.tasks import TaskStore
from stage5_ops.hosting.backup.errors import BackupError
from stage5_ops.hosting.backup.selection import KeySelection
from stage5_ops.hosting.backup.store.records import Command

SCANNED_AT_ONCE = 1000
ARCHIVE = "archive"
"""The hold's field with the id of the archive that a restore has begun to fill. Only that one may be emptied again."""
TAKEN_OVER = "another `dts restore` writes to this store, or Redis has failed over. Wait for its end, or try again"


class RestoreTarget:
    """Raises Unavailable. The store's client must not repeat commands."""

    def __init__(self, store: TaskStore, restore_id: str) -> None:
        self._store, self._redis, self._keys, self._id = store, store.redis, store.keys, restore_id
        self._selection = KeySelection(store.keys)

    def names(self) -> Iterator[str]:
        """Yield the keys of dts in this namespace."""
        with redis_errors():
            yield from filter(self._selection.is_ours, self._redis.scan_iter(self._selection.pattern, SCANNED_AT_ONCE))

    def has_work(self) -> bool:
        """Return whether it has tasks or schedules."""
        with redis_errors():
            return bool(self._redis.exists(self._keys.all_tasks, self._keys.schedules, self._keys.tasks_queue))

    def interrupted_archive(self) -> str:
        """Return the id of the archive that a restore has begun to fill, or ''."""
        with redis_errors():
            return str(self._redis.hget(self._keys.restore_hold, ARCHIVE) or "")

    def begin_archive(self, archive_id: str) -> None:
        """Bind the store to the archive that this restore is about to fill. Raises BackupError."""
        self.apply([("HSET", self._keys.restore_hold, ARCHIVE, archive_id), ("SET", self._keys.archive_id, archive_id)])

    def delete(self, names: Sequence[str]) -> None:
        """Delete these keys. Raises BackupError."""
        self.apply([("UNLINK", *map(as_bytes, names))])

    def apply(self, commands: Sequence[Command]) -> None:
        """Run commands in a transaction, if the hold still belongs to this restore. Raises BackupError."""
        with redis_errors(), self._redis.pipeline() as pipe:
            try:
                pipe.watch(self._keys.restore_hold)  # type: ignore[no-untyped-call]
                if pipe.hget(self._keys.restore_hold, "restoring") != self._id:
                    raise BackupError(TAKEN_OVER)
                pipe.multi()
                for command in commands:
                    pipe.execute_command(*command)  # type: ignore[no-untyped-call]
                pipe.execute()
            except exceptions.WatchError as error:
                if error.__context__:
                    # redis-py also reports a broken connection like this.
                    raise error.__context__ from None
                raise BackupError(TAKEN_OVER) from error
            except exceptions.ResponseError as error:
                if find_error_rule(error):
                    raise
                # The error's text has the command, which may have secrets.
                raise BackupError("another process writes to this store. Stop dts there, and try again") from error
        # Otherwise a failover could lose these keys, and the restore would go on without them.
        self._store.await_replicas()

"""ArchiveSource: what readers ask the archive, and whether they have to."""

from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING

from common.domain.errors import Unavailable, Unready
from common.features.stage5.teams.stored_run import StoredRun
from common.store.tasks import TaskStore
from common.text.timestamps import to_ms_or_zero
from stage5_ops.history.archive.objects import StoredOutput, read_output
from stage5_ops.history.archive.reading.guard import Guard
from stage5_ops.history.archive.sql.records import ArchivedOutput, ArchivedTask, TaskKey
from stage5_ops.history.archive.store.progress import ProgressStore

if TYPE_CHECKING:
    from stage5_ops.history.archive.opening import Archive
    from stage5_ops.history.archive.sql.database import ArchiveDatabase


NO_SETTINGS = (
    "older tasks and the output of ended ones are in the archive, and this command does not have its settings. Use the "
    "API (`dts login URL`, and leave out DTS_REDIS_URL and --redis-url), or set DTS_ARCHIVE_URL and DTS_ARCHIVE_FILES "
    "as for the task-managers"
)


class ArchiveUnavailable(Unready):
    """The archive can't be read now. Unlike other errors, it says that Redis has answered."""


class ArchiveSource:
    """Thread-safe. Raises ArchiveUnavailable, also if this process has no archive; `border` raises Unavailable."""

    def __init__(self, store: TaskStore, archive: Archive | None) -> None:
        self.archive, self._progress = archive, ProgressStore(store.redis, store.keys)
        self._database, self._objects = Guard("the archive's database"), Guard("the archive's object store")
        self.missed = False
        """Whether a reader has asked for an archive that this process does not have."""

    def border(self) -> float:
        """Return a time in ms, by which all tasks that have left Redis were created and had ended; 0 if none has.

        Read it after the tasks in Redis. Then each task is among those, or in the archive up to this time.
        """
        return self._progress.border()

    def ask[T](self, read: Callable[[ArchiveDatabase], T]) -> T:
        """Return what a function reads from the database."""
        return self._guarded(self._database, lambda archive: read(archive.tables))

    def tasks(self, keys: Sequence[TaskKey]) -> Mapping[TaskKey, ArchivedTask]:
        """Return those of these tasks that the archive has, without their outputs."""
        return self.ask(lambda database: database.tasks(keys, with_outputs=False)) if keys else {}

    def newest(self, task_ids: Sequence[str]) -> Mapping[str, ArchivedTask]:
        """Return the newest task for each of these ids that Redis does not know, without its outputs."""
        if not (task_ids and self.border()):
            return {}
        return self.ask(lambda database: database.newest(task_ids, with_outputs=False))

    def output(self, stored: ArchivedOutput, start: int, end: int) -> bytes:
        """Return the bytes [start:end] of an attempt's output."""
        packed = StoredOutput(stored.size, stored.key, stored.data)
        if not stored.key or start >= stored.size:
            # This needs no request.
            return read_output(self._archive().objects, packed, start, end)
        return self._guarded(self._objects, lambda archive: read_output(archive.objects, packed, start, end))

    def _guarded[T](self, guard: Guard, read: Callable[[Archive], T]) -> T:
        archive = self._archive()
        try:
            return guard.call(lambda: read(archive))
        except Unavailable as error:
            raise ArchiveUnavailable(str(error)) from error

    def _archive(self) -> Archive:
        if self.archive is None:
            self.missed = True
            raise ArchiveUnavailable(NO_SETTINGS)
        return self.archive


def key_of(run_id: str, run: StoredRun) -> TaskKey:
    """Return the archive's key for a task or workflow."""
    return TaskKey(run_id, to_ms_or_zero(run.created_at))


def lost_row(task_id: str) -> ArchiveUnavailable:
    """Return the error for a task that Redis has marked as archived, and that the archive lacks."""
    return ArchiveUnavailable(
        f"a part of task {task_id!r} was moved to the archive, but its database does not have that task; "
        "check DTS_ARCHIVE_URL, or restore the database from a backup"
    )

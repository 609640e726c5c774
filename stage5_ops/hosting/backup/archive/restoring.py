"""Restores a backup's archive into an empty database and object store.

The restored archive has the id of its new database. So neither the old nor the new store accepts the other's archive.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial
from typing import IO

from common.domain.batches import batches
from common.store.tasks import TaskStore
from stage5_ops.base.store.tasks import StoredTask
from stage5_ops.history.archive.objects import DamagedObject, MissingObject, ObjectStore, StoredOutput, read_output
from stage5_ops.history.archive.objects.names import LASTING
from stage5_ops.history.archive.opening import Archive
from stage5_ops.history.archive.reading.store import ArchivedStore
from stage5_ops.history.archive.sql import dump
from stage5_ops.history.archive.sql.records import ArchivedOutput, ArchivedTask, ArchivedWorkflow, AuditRecord
from stage5_ops.history.archive.sql.search.excerpts import excerpt_of
from stage5_ops.hosting.backup.archive.objects import read_objects
from stage5_ops.hosting.backup.archive.rows import Row, parse_line
from stage5_ops.hosting.backup.errors import TargetInUse
from stage5_ops.hosting.backup.file import BLOCK, OBJECTS, ROWS, ArchiveContents, BackupFile, Progress

BATCH = 500
ADVICE = "Nothing was changed. Restore into a new directory (--data), or name an empty one in"


class ArchiveRestore:
    """Call `check`, `create`, `clear` and `write`. All raise BackupError, BadSetting and Unavailable."""

    def __init__(self, archive: Archive, progress: Progress, advice: str = ADVICE) -> None:
        self._archive, self._tables, self._progress = archive, archive.tables, progress
        self._advice = advice

    def reading_store(self, store: TaskStore) -> TaskStore:
        """Return the same store, which also reads this archive."""
        return ArchivedStore(store.redis, store.keys, archive=self._archive)

    def check(self, interrupted: str) -> None:
        """Raise TargetInUse if it has data, unless its id is `interrupted`, that of an unfinished restore."""
        found, _ = self._tables.identify()
        if found and found == interrupted:
            return
        if found:
            with self._tables.connections.transaction(write=False) as connection:
                empty = dump.is_empty(connection)
            if not empty or self._tables.unfinished_move():
                name = self._tables.connections.name
                raise TargetInUse(f"the archive's database {name} has data already. {self._advice} DTS_ARCHIVE_URL")
        self.check_files()

    def check_files(self) -> None:
        """Raise TargetInUse if the object store has files of an archive."""
        if any(next(self._archive.objects.list(prefix), None) for prefix in LASTING):
            location = self._archive.objects.place
            raise TargetInUse(f"{location} has files of an archive already. {self._advice} DTS_ARCHIVE_FILES")

    def create(self) -> str:
        """Check that both parts can be written, and return the archive's id."""
        self._archive.objects.check()
        return self._tables.archive_id()

    def clear(self) -> None:
        """Delete what an interrupted restore has left."""
        more = True
        while more:
            self._progress("deleting what an earlier attempt has left …")
            with self._tables.writing(600) as connection:
                more = dump.delete_some(connection)
        for prefix in LASTING:
            self._archive.objects.delete_prefix(prefix)

    def write(self, backup: BackupFile, contents: ArchiveContents) -> None:
        """Write the objects, and then the rows. The search index is rebuilt."""
        size = tasks = 0
        with backup.member(OBJECTS) as source:
            for copied in read_objects(source, self._archive.objects):
                size += copied
                self._progress(f"restoring the archive's files: {size / 1e6:,.0f} of {contents.bytes / 1e6:,.0f} MB …")
        with backup.member(ROWS) as lines:
            for rows in _batches(lines):
                tasks += self.store(rows, self._archive.objects)
                self._progress(f"restoring archived tasks: {tasks:,} of {contents.tasks:,} …")

    def store(self, rows: Sequence[Row], objects: ObjectStore) -> int:
        """Store rows, and index their output, which is read from `objects`. Returns the number of tasks."""
        tasks = [_with_excerpts(row, objects) for row in rows if isinstance(row, ArchivedTask)]
        self._tables.store(tasks, [row for row in rows if isinstance(row, ArchivedWorkflow)])
        if entries := [row for row in rows if isinstance(row, AuditRecord)]:
            self._tables.store_audit(entries)
        return len(tasks)


def _with_excerpts(task: ArchivedTask, objects: ObjectStore) -> ArchivedTask:
    encoding = StoredTask(task.fields).output_encoding
    return replace(task, outputs=[_with_excerpt(output, encoding, objects) for output in task.outputs])


def _with_excerpt(output: ArchivedOutput, encoding: str, objects: ObjectStore) -> ArchivedOutput:
    read = partial(read_output, objects, StoredOutput(output.size, output.key, output.data))
    try:
        return replace(output, excerpt=excerpt_of(output.size, lambda at, size: read(at, at + size), encoding).text)
    except MissingObject, DamagedObject:
        # It was so in the original. Reading this output says what is wrong.
        return output


def _batches(lines: IO[bytes]) -> Iterator[Sequence[Row]]:
    while found := lines.readlines(8 * BLOCK):
        yield from batches(map(parse_line, found), BATCH)

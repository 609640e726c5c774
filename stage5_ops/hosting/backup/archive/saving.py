"""Copies the archive into a backup, as it was at the moment of the store's snapshot.

The database takes no write from before Redis makes its snapshot until it has made it. So both show one moment, as after
a power cut, and the archiving continues from there after a restore. Objects are copied last: each is written before
the row that names it.
"""

import zipfile
from contextlib import ExitStack, suppress
from itertools import chain
from pathlib import Path
from typing import Self

from stage5_ops.base.store.tasks import StoredTask
from stage5_ops.history.archive.objects.errors import MissingObject, UnlistedObject
from stage5_ops.history.archive.opening import Archive
from stage5_ops.history.archive.sql import audit, counts, dump
from stage5_ops.history.archive.sql.migrations import VERSIONS
from stage5_ops.history.archive.sql.records import ArchivedTask, AuditRecord, TaskKey
from stage5_ops.history.artifacts.manager.store import stored_objects
from stage5_ops.history.bundles.store import BundleObject
from stage5_ops.hosting.backup.archive.objects import write_objects
from stage5_ops.hosting.backup.archive.rows import Row, line_of
from stage5_ops.hosting.backup.errors import BackupError
from stage5_ops.hosting.backup.file import OBJECTS, ROWS, ArchiveContents, Progress

PAUSE_WITHIN = 150.0
"""For how many seconds at most the archiving waits for the snapshot to begin."""
READ_WITHIN = 86_400.0


class ArchiveBackup:
    """Enter it just before the snapshot is requested, call `release` when that has begun, and then `write`.

    `own` is the data directory, if the archive is in one. Raises BackupError and Unavailable.
    """

    def __init__(self, archive: Archive, archive_id: str, own: Path | None) -> None:
        self._archive, self._own = archive, own
        self._pause, self._reading = ExitStack(), ExitStack()
        self._named: dict[str, TaskKey] = {}
        """The objects that rows name, and that are not copied yet."""
        self._bundles: dict[str, TaskKey] = {}
        """The same for bundles, by their ids, each with one of its tasks."""
        found, version = archive.tables.identify()
        if found != archive_id:
            raise BackupError(
                f"{archive.tables.connections.name} is not the archive of this store. Set DTS_ARCHIVE_URL and "
                "DTS_ARCHIVE_FILES as for the task-managers"
            )
        if version != VERSIONS[-1]:
            raise BackupError(f"the archive has the schema {version}. Use the dts that its task-managers run")

    def __enter__(self) -> Self:
        with ExitStack() as opened:
            opened.enter_context(self._reading)
            opened.enter_context(self._pause).enter_context(self._archive.tables.writing(PAUSE_WITHIN))
            self._rows = self._reading.enter_context(self._archive.tables.reading(READ_WITHIN))
            # The first statement fixes what the transaction sees.
            self._tasks, self._last_audit = sum(counts.totals(self._rows).values()), audit.last_id(self._rows)
            self._opened = opened.pop_all()
        return self

    def __exit__(self, *error: object) -> None:
        # This turns the database's errors in the block into Unavailable.
        self._opened.__exit__(*error)  # type: ignore[arg-type]

    def renew(self) -> None:
        """Pause the archiving again, and copy the archive as it is now. Call it before another try at a snapshot."""
        self._opened.close()
        self.__enter__()

    def release(self) -> None:
        """Let the archiving continue."""
        self._pause.close()

    def write(self, backup: zipfile.ZipFile, folder: Path, progress: Progress) -> ArchiveContents:
        """Add the rows and the objects. `folder` has room for the largest object."""
        entries = self._write_rows(backup, progress)
        # An open transaction keeps both databases from cleaning up.
        self._reading.close()
        files = size = 0
        # A ZipInfo means no compression; output has that already.
        with backup.open(zipfile.ZipInfo(OBJECTS), "w", force_zip64=True) as out:
            for copied in write_objects(self._archive.objects, out, folder):
                files, size = files + 1, size + copied.size
                self._named.pop(copied.name, None)
                if bundle := BundleObject.named(copied.name):
                    self._bundles.pop(bundle.bundle_id, None)
                progress(f"writing the archive's files: {files:,}, {size / 1e6:,.0f} MB …")
        own = str(self._own or "")
        return ArchiveContents(self._tasks, entries, files, size, self._missing(), self._last_audit, own)

    def _write_rows(self, backup: zipfile.ZipFile, progress: Progress) -> int:
        """Returns the number of audit entries."""
        tasks = entries = 0
        rows: chain[Row] = chain(dump.workflows(self._rows), dump.tasks(self._rows), dump.audit(self._rows))
        with backup.open(ROWS, "w", force_zip64=True) as lines:
            for row in rows:
                lines.write(line_of(row))
                entries += isinstance(row, AuditRecord)
                if isinstance(row, ArchivedTask):
                    self._named |= dict.fromkeys(named_objects(row), row.key)
                    if bundle_id := StoredTask(row.fields).files:
                        self._bundles[bundle_id] = row.key
                    if tasks % dump.BATCH == 0:
                        progress(f"writing archived tasks: {tasks:,} of {self._tasks:,} …")
                    tasks += 1
        return entries

    def _missing(self) -> list[str]:
        """Return the tasks whose objects are lost, without those that the retention has deleted meanwhile."""
        if self._named:
            with suppress(MissingObject):
                self._archive.objects.size(next(iter(self._named)))
                raise UnlistedObject.at(self._archive.objects.place)
        lacking = {*self._named.values(), *self._bundles.values()}
        return sorted(key.task_id for key in self._archive.tables.revisions(list(lacking)))


def named_objects(task: ArchivedTask) -> list[str]:
    """Return the names of the objects with a task's output and artifacts."""
    return [*(output.key for output in task.outputs if output.key), *stored_objects(task.task_id, task.fields)]

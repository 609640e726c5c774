"""Copies an archive directly into an empty one, and binds the store to the copy.

The copy has its own id, so the move takes effect with one write to the store. Until then the original is in use, and
a mark in the new database keeps everybody else from using the copy.
"""

import hashlib
import logging
from collections.abc import Iterator
from contextlib import suppress
from itertools import chain

import sqlalchemy as sa

from common.domain.batches import batches
from common.store.tasks import TaskStore
from stage5_ops.history.archive.objects import ObjectInfo, ObjectStore
from stage5_ops.history.archive.objects.errors import MissingObject, UnlistedObject
from stage5_ops.history.archive.objects.names import LASTING
from stage5_ops.history.archive.opening import Archive
from stage5_ops.history.archive.sql import counts, dump
from stage5_ops.history.archive.sql.move_mark import MoveMark
from stage5_ops.history.archive.sql.records import ArchivedTask
from stage5_ops.history.archive.store.binding import rebind
from stage5_ops.hosting.backup.archive.objects import put_objects
from stage5_ops.hosting.backup.archive.restoring import ArchiveRestore
from stage5_ops.hosting.backup.archive.saving import READ_WITHIN, named_objects
from stage5_ops.hosting.backup.file import Progress

log = logging.getLogger("dts.archive")


class ArchiveMove:
    """One attempt to move `source`, which stays unchanged. It continues an attempt that was interrupted."""

    def __init__(self, source: Archive, target: Archive, progress: Progress) -> None:
        self._source, self._target, self._progress = source, target, progress
        self._restore = ArchiveRestore(target, progress, advice="Name an empty one in")

    def run(self, store: TaskStore) -> None:
        """Blocks until the store uses the target. Raises DtsError."""
        source_id = self._source.tables.archive_id()
        # As the only writer, so that nothing is archived behind the copy.
        with self._source.tables.writing(READ_WITHIN) as rows:
            files = {found.name: found for found in _listed(self._source.objects)}
            contents = hashlib.sha256(repr((dump.summary(rows), sorted(files.items()))).encode()).hexdigest()
            self._claim(MoveMark(source_id, self._target.objects.place, contents))
            self._copy_files(files)
            self._copy_rows(rows, files)
            rebind(store.redis, store.keys, self._target)

    def _claim(self, mark: MoveMark) -> None:
        """Check the target and mark it. Only what an earlier move of the same archive has written is deleted."""
        earlier = self._target.tables.unfinished_move()
        if not earlier or earlier.source != mark.source:
            self._restore.check(interrupted="")
        elif earlier.files != mark.files:
            self._restore.check_files()
        self._restore.create()
        if earlier and earlier != mark:
            self._restore.clear()
        self._target.tables.mark_move(mark)

    def _copy_files(self, files: dict[str, ObjectInfo]) -> None:
        copied = {found.name: found.size for found in _listed(self._target.objects)}
        left = [file for file in files.values() if copied.get(file.name) != file.size]
        streams = ((file.name, file.size, self._source.objects.stream(file.name)) for file in left)
        for done, _ in enumerate(put_objects(streams, self._target.objects), len(files) - len(left) + 1):
            self._progress(f"{done:,} of {len(files):,} files")

    def _copy_rows(self, rows: sa.Connection, files: dict[str, ObjectInfo]) -> None:
        objects, done, total = self._source.objects, 0, sum(counts.totals(rows).values())
        for workflows in batches(dump.workflows(rows), dump.BATCH):
            self._restore.store(workflows, objects)
            self._progress("workflows")
        incomplete: list[str] = []
        for tasks in batches(dump.tasks(rows), dump.BATCH):
            incomplete += [task.task_id for task in tasks if self._has_lost_files(task, files)]
            copied = self._target.tables.revisions([task.key for task in tasks])
            self._restore.store([task for task in tasks if task.key not in copied], objects)
            done += len(tasks)
            self._progress(f"{done:,} of {total:,} tasks")
        for entries in batches(dump.audit(rows), dump.BATCH):
            self._restore.store(entries, objects)
            self._progress("the audit log")
        if incomplete:
            names = ", ".join(incomplete[:10])
            log.warning("tasks whose output or files were missing before the move: %d, like %s", len(incomplete), names)

    def _has_lost_files(self, task: ArchivedTask, files: dict[str, ObjectInfo]) -> bool:
        """Raises UnlistedObject if a file exists but was not copied."""
        missing = [name for name in named_objects(task) if name not in files]
        for name in missing:
            with suppress(MissingObject):
                self._source.objects.size(name)
                raise UnlistedObject.at(self._source.objects.place)
        return bool(missing)


def _listed(objects: ObjectStore) -> Iterator[ObjectInfo]:
    return chain.from_iterable(map(objects.list, LASTING))

"""Deletes what is older than its retention, in small batches. Every step may be interrupted and repeated.

Rows go first, and leave a note in `deleted_tasks`; then the objects go, then the note. So no row names a deleted
object, and no object is forgotten.
"""

import random
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

import sqlalchemy as sa

from stage5_ops.base.runs import RunRef
from stage5_ops.history.archive.objects.names import TASKS, task_prefix
from stage5_ops.history.archive.objects.store import ObjectStore
from stage5_ops.history.archive.sql import counts, lookups
from stage5_ops.history.archive.sql.database import ArchiveDatabase
from stage5_ops.history.archive.sql.records import ListEntry, TaskKey
from stage5_ops.history.archive.sql.rows import DAY_MS
from stage5_ops.history.archive.sql.schema import audit, deleted_tasks, jobs, runs, tasks, workflows
from stage5_ops.history.archive.sql.statements import delete_each, delete_in, upsert

BATCH = 200
"""About how many tasks one call looks at. A workflow is never divided."""
KEPT_RUNS = 10
PROTECTED_MS = DAY_MS
ORPHAN_AGE_MS = 400 * DAY_MS
"""The least age of an orphaned object. Younger ones may belong to a task that has not ended, and so has no row."""
FOLDERS = 4096
"""How many folders `task_prefix` uses."""


@dataclass(frozen=True, slots=True)
class DeletedJob:
    """A deleted job that had a `keep`, in seconds."""

    keep: float


Keeps = Mapping[str, float | DeletedJob | None]
"""For each job that exists, its `keep` in seconds, or None. Also has the deleted jobs that had one."""


class Expired(NamedTuple):
    """Tasks that may be deleted."""

    groups: list[list[ListEntry]]
    """Single tasks and whole workflows. The scores are the tasks' ends."""
    more: bool
    """Whether this pass through the archive goes on. If not, the next call begins a new one."""


class Retention:
    """For one thread; several managers may each have one. Raises Unavailable."""

    def __init__(self, database: ArchiveDatabase, seconds: float, batch: int = BATCH) -> None:
        self._database, self._seconds, self._batch = database, seconds, batch
        self._owners: list[str | None] = []
        """The jobs that this pass has yet to look at, from the end. None means the tasks without a job."""
        self._after: tuple[int, str] | None = None
        self._folder = random.randrange(FOLDERS)

    def expired(self, now_ms: int, keeps: Keeps) -> Expired:
        """Return the next tasks that are too old. The caller leaves out the groups that Redis still has."""
        with self._database.reading() as connection:
            rule = _Rule(connection, now_ms, self._seconds, keeps)
            rows = self._candidates(connection, rule)
            parents = lookups.workflow_rows(connection, (row.workflow for row in rows if row.workflow))
            groups = [
                group
                for group in _groups(connection, rows)
                if rule.has_expired(group, parents.get(TaskKey(group[0].workflow, group[0].created_ms)))
            ]
        return Expired([[_entry(row) for row in group] for group in groups], more=bool(self._owners))

    def would_delete(self, now_ms: int, keeps: Keeps) -> bool:
        """Return whether anything is too old, apart from the runs of jobs with a `keep`."""
        with self._database.reading() as connection:
            if (connection.scalar(sa.select(sa.func.min(audit.c.at_ms))) or now_ms) < _before(now_ms, self._seconds):
                return True
        for_ever = {job: now_ms / 1000 if keep else None for job, keep in keeps.items()}
        while (found := self.expired(now_ms, for_ever)).more and not found.groups:
            pass
        return bool(found.groups)

    def delete(self, groups: Sequence[Sequence[ListEntry]], now_ms: int) -> list[ListEntry]:
        """Delete the rows of the groups that have not changed since `expired`, and return those."""
        if not groups:
            return []
        with self._database.writing() as connection:
            found = lookups.task_rows(connection, (entry.key for group in groups for entry in group))
            given = {entry for group in groups for entry in group}
            rows = [
                row
                for group in _groups(connection, list(found.values()))
                if all(_entry(row) in given and not _is_protected(row, now_ms) for row in group)
                for row in group
            ]
            _delete(connection, rows)
        return [_entry(row) for row in rows]

    def delete_objects(self, objects: ObjectStore) -> int:
        """Delete the output and files of some deleted tasks. Returns of how many; 0 if none is left."""
        with self._database.reading() as connection:
            keys = [TaskKey(*row) for row in connection.execute(sa.select(deleted_tasks).limit(self._batch))]
            stored_again = lookups.task_rows(connection, keys)
        if not keys:
            return 0
        for key in keys:
            if key not in stored_again:
                objects.delete_prefix(task_prefix(*key))
        with self._database.writing() as connection:
            delete_each(connection, list(deleted_tasks.c), keys)
        return len(keys)

    def delete_audit(self, now_ms: int) -> int:
        """Delete some of the entries of the audit log that are too old. Returns how many."""
        key = audit.c.at_ms, audit.c.number
        old = sa.select(*key).where(audit.c.at_ms < _before(now_ms, self._seconds)).order_by(*key)
        with self._database.reading() as connection:
            keys = connection.execute(old.limit(5 * self._batch)).all()
        if keys:
            with self._database.writing() as connection:
                connection.execute(sa.delete(audit).where(sa.tuple_(*key) <= tuple(keys[-1])))
        return len(keys)

    def sweep(self, objects: ObjectStore, now_ms: int, folder: int | None = None) -> int:
        """Delete the old objects that belong to no row, in the next of the FOLDERS. Returns how many.

        They arise if Redis loses a task whose files were stored, for example when an older backup is restored.
        """
        self._folder = (self._folder + 1) % FOLDERS if folder is None else folder
        before = min(_before(now_ms, self._seconds), now_ms - ORPHAN_AGE_MS)
        listed = objects.list(f"{TASKS}{self._folder:03x}/")
        old = {
            stored_object.name: "/".join(stored_object.name.split("/")[:3]) + "/"
            for stored_object in listed
            if stored_object.modified * 1000 < before
        }
        if not old:
            return 0
        with self._database.reading() as connection:
            rows = lookups.where_in(connection, sa.select(tasks.c.prefix), tasks.c.prefix, old.values())
            owned = {row.prefix for row in rows}
        orphans = [name for name, prefix in old.items() if prefix not in owned]
        objects.delete(orphans)
        return len(orphans)

    def _candidates(self, connection: sa.Connection, rule: _Rule) -> list[Any]:
        """Return the next tasks that were created long enough ago. Tasks that stay are read once in each pass."""
        if not self._owners:
            self._owners = [*connection.scalars(sa.select(jobs.c.job)), None]
        position = tasks.c.created_ms, tasks.c.task_id
        for _ in range(self._batch):
            job = self._owners[-1]
            select = sa.select(tasks).where(tasks.c.job == job, tasks.c.created_ms < rule.created_before(job))
            if self._after:
                select = select.where(sa.tuple_(*position) > self._after)
            rows = list(connection.execute(select.order_by(tasks.c.job, *position).limit(self._batch)))
            if len(rows) == self._batch:
                self._after = rows[-1].created_ms, rows[-1].task_id
            else:
                self._after = None
                self._owners.pop()
            if rows or not self._owners:
                return rows
        return []


class _Rule:
    """Says which tasks are too old, at one time.

    A deleted job's `keep` still applies, and its last KEPT_RUNS stay for at least the general retention. If the steps
    of a workflow are runs of other jobs, the longest time applies to the whole workflow.
    """

    def __init__(self, connection: sa.Connection, now_ms: int, seconds: float, keeps: Keeps) -> None:
        self._connection, self._now, self._seconds, self._keeps = connection, now_ms, seconds, keeps
        self._oldest_kept: dict[str, int] = {}

    def has_expired(self, group: Sequence[Any], workflow: Any) -> bool:
        """The job of the tasks' workflow counts, too, because each of them can be a run of another job."""
        outer = [workflow.job] if workflow and workflow.job else []
        return all(self._is_old(row, job) for row in group for job in (row.job, *outer))

    def _is_old(self, row: Any, job: str | None) -> bool:
        old = row.ended_ms < self._ended_before(job) and row.created_ms < self.created_before(job)
        return bool(old) and not _is_protected(row, self._now)

    def created_before(self, job: str | None) -> int:
        if job is None or job not in self._keeps:
            return self._ended_before(job)
        if job not in self._oldest_kept:
            last = lookups.runs(self._connection, job, KEPT_RUNS)
            self._oldest_kept[job] = last[-1].created_ms if last else 0
            if isinstance(self._keeps[job], DeletedJob):
                # Its last runs get the archive's retention, like those of a deleted job without `keep`.
                self._oldest_kept[job] = max(self._oldest_kept[job], _before(self._now, self._seconds))
        return min(self._ended_before(job), self._oldest_kept[job])

    def _ended_before(self, job: str | None) -> int:
        keep = self._keeps.get(job or "")
        return _before(self._now, keep.keep if isinstance(keep, DeletedJob) else keep or self._seconds)


def _before(now_ms: int, seconds: float) -> int:
    return int(max(0, now_ms - seconds * 1000))


def _is_protected(row: Any, now_ms: int) -> bool:
    return row.protected_ms is not None and row.protected_ms > now_ms - PROTECTED_MS


def _entry(row: Any) -> ListEntry:
    return ListEntry(row.ended_ms, row.task_id, row.created_ms, row.status)


def _groups(connection: sa.Connection, rows: Sequence[Any]) -> list[list[Any]]:
    """Return each task alone, or with all tasks of its workflow."""
    members = lookups.member_rows(connection, (TaskKey(row.workflow, row.created_ms) for row in rows if row.workflow))
    return [[row] for row in rows if not row.workflow] + list(members.values())


def _delete(connection: sa.Connection, rows: Sequence[Any]) -> None:
    notes = [{"task_id": row.task_id, "created_ms": row.created_ms} for row in rows if row.prefix]
    upsert(connection, deleted_tasks, notes)
    delete_in(connection, tasks.c.id, [row.id for row in rows])
    parents = list({(row.workflow, row.created_ms) for row in rows if row.workflow})
    delete_each(connection, [workflows.c.workflow_id, workflows.c.created_ms], parents)
    names = [(RunRef("task", row.task_id).member, row.created_ms) for row in rows]
    names += [(RunRef("workflow", workflow_id).member, created) for workflow_id, created in parents]
    delete_each(connection, [runs.c.run, runs.c.created_ms], names)
    gone = Counter(day for row in rows for day in counts.days_of(row))
    counts.add(connection, {day: -count for day, count in gone.items()})
    for job in {row.job for row in rows if row.job}:
        first = sa.select(tasks.c.id).where(tasks.c.job == job).order_by(tasks.c.created_ms).limit(1)
        if connection.scalar(first) is None:
            delete_in(connection, jobs.c.job, [job])

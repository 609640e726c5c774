"""The archive's database: ended tasks, workflows and the audit log. It knows nothing of Redis."""

import time
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager

import sqlalchemy as sa

from common.domain.batches import batches
from common.domain.query import Query, has_field_filters
from common.features.audit.entry import AuditQuery
from common.features.stage5.teams.indexes import RunScope
from stage5_ops.base.runs import RunRef
from stage5_ops.history.archive.sql import (
    audit,
    counts,
    lookups,
    migrations,
    move_mark,
    projects,
    run_numbers,
    schema,
    writing,
)
from stage5_ops.history.archive.sql.connections import Connections
from stage5_ops.history.archive.sql.lists import filters, finding, job_tasks
from stage5_ops.history.archive.sql.records import (
    ArchivedOutput,
    ArchivedRun,
    ArchivedTask,
    ArchivedWorkflow,
    AuditRecord,
    ListPage,
    TaskKey,
)
from stage5_ops.history.archive.sql.schema import task_tags

TIMEOUT = 10.0


class ArchiveDatabase:
    """SQLite or PostgreSQL. Thread-safe, and several processes may share one database.

    It connects and migrates on first use. Each call is one transaction, takes at most `timeout` seconds, and may be
    repeated. Calls raise Unavailable, and BadSetting if this version can't use the database.
    """

    def __init__(self, url: str, timeout: float | None = None) -> None:
        self.connections = Connections(url, timeout or TIMEOUT)
        """For statements that must not migrate."""
        self._prepared = False

    def prepare(self) -> None:
        """Create or upgrade the schema, unless that was done."""
        if not self._prepared:
            migrations.migrate(self.connections)
            self._prepared = True

    def close(self) -> None:
        self.connections.close()

    @contextmanager
    def reading(self, timeout: float | None = None) -> Iterator[sa.Connection]:
        """Give a connection that reads one snapshot. It never waits for a writer."""
        self.prepare()
        with self.connections.transaction(write=False, timeout=timeout) as connection:
            yield connection

    @contextmanager
    def writing(self, timeout: float | None = None) -> Iterator[sa.Connection]:
        """Give a connection that is the only writer. At the end, its changes are on the disk."""
        self.prepare()
        with self.connections.transaction(write=True, timeout=timeout) as connection:
            migrations.check_version(connection, self.connections.name)
            yield connection

    def archive_id(self) -> str:
        """Return the random id that the archive got when it was created."""
        with self.reading() as connection:
            return migrations.id_of(connection)

    def identify(self) -> tuple[str, str]:
        """Return the archive's id and the version of its schema, or two empty texts. Creates and changes nothing."""
        if self.connections.path and not self.connections.path.exists():
            return "", ""
        with self.connections.transaction(write=False) as connection:
            version = migrations.version_of(connection)
            return version and migrations.id_of(connection), version

    def unfinished_move(self) -> move_mark.MoveMark | None:
        """Return the mark of a move into this database that has not finished. Creates and changes nothing."""
        if not self.identify()[0]:
            return None
        with self.connections.transaction(write=False) as connection:
            return move_mark.read(connection)

    def mark_move(self, mark: move_mark.MoveMark | None) -> None:
        """Mark this database as an incomplete copy; None removes the mark."""
        with self.writing() as connection:
            move_mark.write(connection, mark)

    def store(self, tasks: Sequence[ArchivedTask], workflows: Sequence[ArchivedWorkflow] = ()) -> None:
        """Store tasks. Only a higher revision replaces one, and it keeps the output of attempts that it doesn't name.

        A task's workflow must be stored in the same call, or before.
        """
        encoded = writing.encode(tasks)
        with self.writing() as connection:
            writing.store(connection, encoded, workflows)

    def check_storing(self) -> None:
        """Store a task, or create a table if a migration is due, and roll that back, to see that archiving works."""
        output = ArchivedOutput(1, 0, excerpt="check")
        task = ArchivedTask("dts doctor", 0, 0, 1, {"status": "SUCCESS", "job": "check"}, (), [output])
        with self.connections.transaction(write=True) as connection:
            if migrations.is_current(connection, self.connections.name) and migrations.has_all_columns(connection):
                writing.store(connection, writing.encode([task]), ())
            else:
                connection.exec_driver_sql("CREATE TABLE dts_doctor (id integer)")
            connection.rollback()

    def protect(self, keys: Sequence[TaskKey]) -> None:
        """Keep these tasks for another day, whatever their age. Call it before reading them for a retry."""
        with self.writing() as connection:
            ids = [row.id for row in lookups.task_rows(connection, keys).values()]
            update = sa.update(schema.tasks).values(protected_ms=int(time.time() * 1000))
            for batch in batches(ids, lookups.MAX_VALUES):
                connection.execute(update.where(schema.tasks.c.id.in_(batch)))

    def newest(self, task_ids: Sequence[str], *, with_outputs: bool = True) -> dict[str, ArchivedTask]:
        """Return the task that was created last, for each id that has one."""
        with self.reading() as connection:
            found = lookups.load_tasks(connection, lookups.newest_rows(connection, task_ids), with_outputs=with_outputs)
        return {task.task_id: task for task in found}

    def tasks(self, keys: Sequence[TaskKey], *, with_outputs: bool = True) -> dict[TaskKey, ArchivedTask]:
        """Return those of the tasks that exist."""
        with self.reading() as connection:
            rows = list(lookups.task_rows(connection, keys).values())
            found = lookups.load_tasks(connection, rows, with_outputs=with_outputs)
        return {task.key: task for task in found}

    def bundles_in_use(self, bundle_ids: Iterable[str]) -> set[str]:
        """Return those of these bundles that a task names."""
        first, found = sa.select(task_tags.c.tag).limit(1), set[str]()
        for batch in batches(bundle_ids, 200):
            with self.reading() as connection:
                found.update(name for name in batch if connection.scalar(first.where(task_tags.c.tag == name)))
        return found

    def revisions(self, keys: Sequence[TaskKey]) -> dict[TaskKey, int]:
        """Return the revisions of those of the tasks that exist."""
        with self.reading() as connection:
            return {key: row.revision for key, row in lookups.task_rows(connection, keys).items()}

    def find(self, query: Query, limit: int, cursor: str = "") -> ListPage:
        """Return up to `limit` tasks after the cursor, in the order of TaskFinder. Raises InvalidTask."""
        with self.reading() as connection:
            return finding.find(connection, query, limit, cursor)

    def find_in_runs(self, job_ids: Sequence[str], query: Query, limit: int, cursor: str = "") -> ListPage:
        """Like `find`, among the tasks in the runs of these jobs. They are always sorted by their creation."""
        with self.reading() as connection:
            return job_tasks.find(connection, job_ids, query, limit, cursor)

    def count(self, query: Query, without: Sequence[TaskKey] = ()) -> tuple[int, bool]:
        """Return how many tasks match, and whether all were counted. With only statuses and times, they always are.

        The tasks in `without` are not counted.
        """
        with self.reading() as connection:
            if not has_field_filters(query):
                first, last = filters.bounds(query)
                others = sum(
                    first <= (row.ended_ms if query.statuses else row.created_ms) <= last
                    for row in lookups.task_rows(connection, without).values()
                    if not query.statuses or row.status in query.statuses
                )
                return counts.count(connection, query) - others, True
            page = finding.for_counting(connection, query)
        return len({entry.key for entry in page.entries} - set(without)), not page.next_cursor

    def totals(self) -> dict[str, int]:
        """Return how many tasks have each status."""
        with self.reading() as connection:
            return counts.totals(connection)

    def workflows(self, workflow_ids: Sequence[str]) -> dict[str, ArchivedWorkflow]:
        """Return the workflow that was created last, for each id that has one."""
        with self.reading() as connection:
            rows = lookups.workflow_rows(connection, workflow_ids)
        return {key.task_id: lookups.load_workflow(rows[key]) for key in sorted(rows)}

    def workflows_by_key(self, keys: Sequence[TaskKey]) -> dict[TaskKey, ArchivedWorkflow]:
        """Return those of the workflows that exist."""
        with self.reading() as connection:
            rows = lookups.workflow_rows(connection, [key.task_id for key in keys])
        return {key: lookups.load_workflow(rows[key]) for key in keys if key in rows}

    def workflow_tasks(self, workflow: ArchivedWorkflow) -> list[ArchivedTask]:
        """Return the archived tasks of a workflow, by id."""
        key = TaskKey(workflow.workflow_id, workflow.created_ms)
        with self.reading() as connection:
            rows = lookups.member_rows(connection, [key])[key]
            return lookups.load_tasks(connection, sorted(rows, key=lambda row: row.task_id))

    def workflow_keys(self, limit: int, before: TaskKey | None = None, scope: RunScope | None = None) -> list[TaskKey]:
        """Return the newest workflows, or those that are older than `before`."""
        with self.reading() as connection:
            return lookups.workflow_keys(connection, limit, before, scope)

    def runs_of_jobs(
        self, job_ids: Sequence[str], limit: int, before: tuple[int, str] | None = None
    ) -> dict[str, list[ArchivedRun]]:
        """Return each job's newest runs, or those that are older than `before`: a run's `created_ms` and `run`.

        Workflows of which only some tasks are archived are left out.
        """
        with self.reading() as connection:
            return lookups.runs_of_jobs(connection, job_ids, limit, before)

    def newest_foreign_runs(self, job_ids: Iterable[str], scope: RunScope) -> dict[str, int]:
        """Return when the newest run of each job that is outside the scope was created (ms), or 0."""
        with self.reading() as connection:
            return {job: projects.newest_foreign_run(connection, job, scope) for job in job_ids}

    def numbered_run(self, job_id: str, number: int) -> RunRef | None:
        with self.reading() as connection:
            return run_numbers.find(connection, job_id, number)

    def highest_numbers(self) -> dict[str, int]:
        """Return the highest number among the runs of each job."""
        with self.reading() as connection:
            return run_numbers.highest(connection)

    def store_audit(self, records: Sequence[AuditRecord]) -> None:
        with self.writing() as connection:
            audit.store(connection, records)

    def last_audit_id(self) -> str:
        """Return the id of the newest entry, or ''."""
        with self.reading() as connection:
            return audit.last_id(connection)

    def audit_page(
        self, query: AuditQuery, limit: int = 50, cursor: str = "", project: str = ""
    ) -> tuple[list[AuditRecord], str]:
        """Like TaskStore.audit_page, but it returns the fields of the stream."""
        with self.reading() as connection:
            return audit.page(connection, query, limit, cursor, project)

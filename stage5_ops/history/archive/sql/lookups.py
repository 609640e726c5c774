"""Reads tasks, workflows and runs by their ids, in the caller's transaction."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from functools import cache
from typing import Any

import sqlalchemy as sa

from common.domain.batches import batches
from common.features.stage5.teams.indexes import RunScope
from stage5_ops.history.archive.sql import projects, schema
from stage5_ops.history.archive.sql.columns import safe_text
from stage5_ops.history.archive.sql.records import ArchivedOutput, ArchivedRun, ArchivedTask, ArchivedWorkflow, TaskKey
from stage5_ops.history.archive.sql.rows import unpack
from stage5_ops.history.archive.sql.schema import outputs, task_bodies, tasks, workflows

MAX_VALUES = 1000
"""The most values in one IN."""
JOBS_AT_ONCE = 25
"""For how many jobs one statement reads the newest runs."""


def where_in(
    connection: sa.Connection, select: sa.Select[*tuple[Any, ...]], column: sa.Column[Any], values: Iterable[Any]
) -> Iterator[Any]:
    """Yield the rows whose column has one of the values, however many those are."""
    distinct = list(dict.fromkeys(values))
    for batch in batches(distinct, MAX_VALUES):
        yield from connection.execute(select.where(column.in_(batch))).all()


def task_rows(connection: sa.Connection, keys: Iterable[TaskKey]) -> dict[TaskKey, Any]:
    """Return the rows of `tasks` that exist."""
    wanted = {(safe_text(key.task_id), key.created_ms): key for key in keys}
    rows = where_in(connection, sa.select(tasks), tasks.c.task_id, (task_id for task_id, _ in wanted))
    return {key: row for row in rows if (key := wanted.get((row.task_id, row.created_ms)))}


def newest_rows(connection: sa.Connection, task_ids: Sequence[str]) -> list[Any]:
    """Return the row of `tasks` that was created last, for each id that has one."""
    rows = where_in(connection, sa.select(tasks), tasks.c.task_id, task_ids)
    return list({row.task_id: row for row in sorted(rows, key=lambda row: row.created_ms)}.values())


def member_rows(connection: sa.Connection, keys: Iterable[TaskKey]) -> dict[TaskKey, list[Any]]:
    """Return the rows of `tasks` for each of these workflows."""
    found: dict[TaskKey, list[Any]] = {key: [] for key in keys}
    for row in where_in(connection, sa.select(tasks), tasks.c.workflow, (key.task_id for key in found)):
        found.get(TaskKey(row.workflow, row.created_ms), []).append(row)
    return found


def count_members(connection: sa.Connection, key: TaskKey) -> int:
    """Return how many tasks of a workflow are archived."""
    select = sa.select(sa.func.count()).where(tasks.c.workflow == key.task_id, tasks.c.created_ms == key.created_ms)
    return connection.scalar(select) or 0


def load_tasks(connection: sa.Connection, rows: Sequence[Any], *, with_outputs: bool = True) -> list[ArchivedTask]:
    """Return the whole tasks for rows of `tasks`. Raises CorruptTask."""
    ids = [row.id for row in rows]
    bodies = {row.task: row.body for row in where_in(connection, sa.select(task_bodies), task_bodies.c.task, ids)}
    attempts = defaultdict[int, list[ArchivedOutput]](list)
    select = sa.select(outputs).order_by(outputs.c.task, outputs.c.attempt)
    for output in where_in(connection, select, outputs.c.task, ids if with_outputs else ()):
        attempts[output.task].append(ArchivedOutput(output.attempt, output.size, output.key, output.data))
    found = []
    for row in rows:
        fields, history = unpack(bodies.get(row.id, b""), f"task {row.task_id!r}")
        times = row.created_ms, row.ended_ms
        found.append(ArchivedTask(row.task_id, *times, row.revision, fields, tuple(history), tuple(attempts[row.id])))
    return found


def workflow_rows(connection: sa.Connection, workflow_ids: Iterable[str]) -> dict[TaskKey, Any]:
    """Return all rows of `workflows` with these ids."""
    rows = where_in(connection, sa.select(workflows), workflows.c.workflow_id, workflow_ids)
    return {TaskKey(row.workflow_id, row.created_ms): row for row in rows}


def load_workflow(row: Any) -> ArchivedWorkflow:
    """Return the workflow in a row of `workflows`. Raises CorruptTask."""
    fields = unpack(row.body, f"workflow {row.workflow_id!r}")
    return ArchivedWorkflow(row.workflow_id, row.created_ms, fields, row.revision)


def workflow_keys(
    connection: sa.Connection, limit: int, before: TaskKey | None, scope: RunScope | None
) -> list[TaskKey]:
    """See ArchiveDatabase.workflow_keys."""
    order = workflows.c.created_ms, workflows.c.workflow_id
    select = sa.select(*reversed(order)).order_by(*(column.desc() for column in order)).limit(limit)
    if before:
        select = select.where(sa.tuple_(*order) < (before.created_ms, before.task_id))
    found = [
        TaskKey(*row) for own in projects.ranges(scope, workflows) for row in connection.execute(select.where(own))
    ]
    return sorted(found, key=lambda key: (key.created_ms, key.task_id), reverse=True)[:limit]


def runs(connection: sa.Connection, job_id: str, limit: int) -> list[ArchivedRun]:
    """Return a job's newest runs, also workflows of which only some tasks are archived."""
    run = schema.runs.c
    select = sa.select(*(run[name] for name in ArchivedRun._fields)).where(run.job == job_id)
    rows = connection.execute(select.order_by(run.created_ms.desc(), run.run.desc()).limit(limit))
    return [ArchivedRun(*row) for row in rows]


def runs_of_jobs(
    connection: sa.Connection, job_ids: Sequence[str], limit: int, before: tuple[int, str] | None
) -> dict[str, list[ArchivedRun]]:
    """See ArchiveDatabase.runs_of_jobs."""
    found: dict[str, list[ArchivedRun]] = {job: [] for job in job_ids}
    created_ms, run = before or (2**63 - 1, "")
    distinct, values = list(found), {"most": limit, "created_ms": created_ms, "run": safe_text(run)}
    for part in batches(distinct, JOBS_AT_ONCE):
        names = {f"job_{number}": safe_text(job) for number, job in enumerate(part)}
        for number, *columns in connection.execute(_newest_runs(len(part)), values | names):
            found[part[number]].append(ArchivedRun(*columns))
    return {job: sorted(own, reverse=True) for job, own in found.items()}


@cache
def _newest_runs(jobs: int) -> sa.TextClause:
    """Return one statement that reads the end of the index for each job. Building it took longer than running it."""
    one = (
        "SELECT * FROM (SELECT {0} AS number, created_ms, run, status, started_ms, finished_ms FROM runs"
        " WHERE job = :job_{0} AND status != '' AND (created_ms, run) < (:created_ms, :run)"
        " ORDER BY created_ms DESC, run DESC LIMIT :most) AS newest"
    )
    return sa.text(" UNION ALL ".join(one.format(number) for number in range(jobs)))

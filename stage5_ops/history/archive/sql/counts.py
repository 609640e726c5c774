"""Counts tasks by status and time without reading them: `task_counts` has the sum of each day."""

from collections import Counter
from collections.abc import Mapping
from typing import Any

import sqlalchemy as sa

from common.domain.query import Query
from common.features.stage5.teams.indexes import REMOVED, scope_of
from stage5_ops.history.archive.sql import projects
from stage5_ops.history.archive.sql.lists.filters import MAX_MS, bounds, score
from stage5_ops.history.archive.sql.rows import DAY_MS, MAX_INDEXED
from stage5_ops.history.archive.sql.schema import task_counts, tasks
from stage5_ops.history.archive.sql.statements import upsert

CREATED = ""
"""The status under which all tasks are counted, by the day of their creation."""


def days_of(task: Any) -> list[tuple[str, int]]:
    """Return the keys in `task_counts` that count a record, or a row of `tasks`."""
    return [(CREATED, task.created_ms // DAY_MS), (task.status[:MAX_INDEXED] or "?", task.ended_ms // DAY_MS)]


def add(connection: sa.Connection, changes: Mapping[tuple[str, int], int]) -> None:
    """Change the counts of these statuses and days."""
    rows = [{"status": status, "day": day, "tasks": change} for (status, day), change in changes.items() if change]
    upsert(connection, task_counts, rows, add=True)
    if any(change < 0 for change in changes.values()):
        connection.execute(sa.delete(task_counts).where(task_counts.c.tasks == 0))


def totals(connection: sa.Connection) -> dict[str, int]:
    """Return how many tasks have each status."""
    status = task_counts.c.status
    select = sa.select(status, sa.func.sum(task_counts.c.tasks)).where(status != CREATED).group_by(status)
    return {name: int(count) for name, count in connection.execute(select)}


def project_totals(connection: sa.Connection, since: Mapping[str, int]) -> Counter[str]:
    """Count the tasks outside `default` by `<project>:<status>`. `since` has the start of each project in ms."""
    row, found = tasks.c, Counter[str]()
    start = sa.case(*((row.project == name, _big(ms)) for name, ms in since.items()), else_=_big(MAX_MS))
    select = sa.select(row.project, row.status, sa.func.count(), sa.func.count(sa.case((row.created_ms > start, 1))))
    select = select.where(row.project > "").group_by(row.project, row.status)
    for project, status, total, current in connection.execute(select):
        found.update({f"{project}:{status}": current, f"{REMOVED}:{status}": total - current})
    return found


def _big(number: int) -> sa.ColumnElement[int]:
    return sa.literal(number, sa.BigInteger)


def count(connection: sa.Connection, query: Query) -> int:
    """Return how many tasks match the statuses and times of a query."""
    first, last = bounds(query)
    statuses = [str(status) for status in query.statuses]
    if scope := scope_of(query):
        # Projects have no sums, so this reads their own part of an index.
        select = sa.select(sa.func.count()).select_from(tasks).where(score(query).between(first, last))
        select = select.where(tasks.c.status.in_(statuses)) if statuses else select
        return sum(connection.scalar(select.where(own)) or 0 for own in projects.ranges(scope, tasks))
    # The days from `start` to before `end` are wholly within the times.
    start, end = -(-first // DAY_MS), (last + 1) // DAY_MS
    edges = [(first, start * DAY_MS - 1), (end * DAY_MS, last)] if start < end else [(first, last)]
    day = task_counts.c
    days = sa.select(sa.func.sum(day.tasks)).where(
        day.status.in_(statuses or [CREATED]), day.day >= start, day.day < end
    )
    found = int(connection.scalar(days) or 0)
    for low, high in edges:
        within = (
            [tasks.c.status.in_(statuses), tasks.c.ended_ms.between(low, high)]
            if statuses
            else [tasks.c.created_ms.between(low, high)]
        )
        found += connection.scalar(sa.select(sa.func.count()).select_from(tasks).where(*within)) or 0
    return found

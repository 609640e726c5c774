"""Finds the tasks in the runs of some jobs, as stage5_ops/history/runs/finder.py does in Redis."""

from collections.abc import Sequence
from dataclasses import replace

import sqlalchemy as sa

from common.domain.query import Query, has_field_filters
from common.features.stage5.teams.indexes import scope_of
from stage5_ops.history.archive.sql import projects
from stage5_ops.history.archive.sql.lists import filters
from stage5_ops.history.archive.sql.lookups import where_in
from stage5_ops.history.archive.sql.records import ListEntry, ListPage
from stage5_ops.history.archive.sql.schema import runs, tasks

MAX_SCANNED = 2000
"""About how many runs one page reads, if the query has filters."""


def find(connection: sa.Connection, job_ids: Sequence[str], query: Query, limit: int, cursor: str) -> ListPage:
    """See ArchiveDatabase.find_in_runs."""
    after, rising = filters.position_of(cursor) if cursor else None, query.oldest_first
    first, last = filters.bounds(query)
    if after:
        first, last = (max(first, after[0]), last) if rising else (first, min(last, after[0]))
    # The runs choose the jobs and the times.
    rest = replace(query, jobs=(), since=None, until=None)
    size = max(limit, MAX_SCANNED // max(1, len(job_ids)) if rest.statuses or has_field_filters(rest) else 0)
    end = _window_end(connection, job_ids, (first + 1, last) if rising else (first, last - 1), size, query)
    if end is not None:
        first, last = (first, end) if rising else (end, last)
    positions = _tasks(connection, job_ids, rest, first, last)
    found = sorted(
        {position for position in positions if not after or (position[:2] > after if rising else position[:2] < after)}
    )
    found = found if rising else found[::-1]
    if len(found) > limit:
        return ListPage(found[:limit], found[limit - 1].cursor)
    # Every id sorts between these two characters.
    return ListPage(found, "" if end is None else f"{end}:{'~' if rising else '!'}")


def _window_end(
    connection: sa.Connection, job_ids: Sequence[str], times: tuple[int, int], size: int, query: Query
) -> int | None:
    """Return the time up to which no job has many more than `size` runs; None if none has that many."""
    time, rising = runs.c.created_ms, query.oldest_first
    select = sa.select(time).where(runs.c.job == sa.bindparam("own"), time.between(*times))
    select = select.where(sa.or_(*projects.ranges(scope_of(query), runs)))
    select = select.order_by(time if rising else time.desc()).offset(size).limit(1)
    ends = [end for job in job_ids for end in connection.scalars(select, {"own": job})]
    return (min if rising else max)(ends, default=None)


def _tasks(connection: sa.Connection, job_ids: Sequence[str], query: Query, first: int, last: int) -> list[ListEntry]:
    chosen = sa.select(runs.c.run, runs.c.created_ms).where(runs.c.created_ms.between(first, last))
    chosen = chosen.where(sa.or_(*projects.ranges(scope_of(query), runs)))
    found = {(row.run, row.created_ms) for row in where_in(connection, chosen, runs.c.job, job_ids)}
    # The conditions are a column, so that the planner can only use the index of the ids.
    matches = sa.and_(sa.true(), *filters.conditions(query)).label("matches")
    entries = []
    for kind, column in (("task:", tasks.c.task_id), ("workflow:", tasks.c.workflow)):
        select = sa.select(column.label("run"), tasks.c.task_id, tasks.c.created_ms, tasks.c.status, matches)
        ids = [run.removeprefix(kind) for run, _ in found if run.startswith(kind)]
        entries += [
            ListEntry(row.created_ms, row.task_id, row.created_ms, row.status)
            for row in where_in(connection, select, column, ids)
            if row.matches and (kind + row.run, row.created_ms) in found
        ]
    return entries

"""A Query as conditions on `tasks`, with the rules of common/features/queries/search.py."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

import sqlalchemy as sa

from common.domain.query import Query, names_function
from common.features.queries.search import entry_of
from common.features.stage5.teams.indexes import scope_of
from common.text.name_patterns import matches
from stage5_ops.history.archive.sql import projects
from stage5_ops.history.archive.sql.columns import LAST_CHARACTER, Position, SafeText
from stage5_ops.history.archive.sql.rows import FUNCTION_MARK, wanted_tags
from stage5_ops.history.archive.sql.schema import jobs, task_tags, tasks

Condition = sa.ColumnElement[bool]
MAX_MS = 2**62
"""Times are limited to this, so that they fit into a column."""


def score(query: Query, table: sa.FromClause = tasks) -> sa.ColumnElement[Any]:
    """Return the time by which the query's tasks are sorted. The id comes next."""
    return table.c.ended_ms if query.statuses else table.c.created_ms


def bounds(query: Query) -> tuple[int, int]:
    """Return the smallest and the largest score."""
    since = -MAX_MS if query.since is None else query.since * 1000
    until = MAX_MS if query.until is None else query.until * 1000
    return round(max(-MAX_MS, min(since, MAX_MS))), round(max(-MAX_MS, min(until, MAX_MS)))


def position_of(cursor: str) -> tuple[int, str]:
    """Return the score and the id in a cursor. Raises InvalidTask."""
    score, task_id = entry_of(cursor)
    return int(min(score, MAX_MS)), task_id


def with_job_ids(connection: sa.Connection, query: Query) -> Query | None:
    """Replace the patterns of jobs by the ids that they match. Returns None if there are patterns, and none matches."""
    if not query.jobs:
        return query
    found = tuple(job for job in connection.scalars(sa.select(jobs.c.job)) if matches(query.jobs, job))
    return replace(query, jobs=found) if found else None


def conditions(query: Query, table: sa.FromClause = tasks) -> list[Condition]:
    """Return what a row of `tasks`, or of a subquery with its columns, must meet."""
    row, found = table.c, [sa.or_(*projects.ranges(scope_of(query), table))]
    if query.since is not None or query.until is not None:
        found.append(score(query, table).between(*bounds(query)))
    choices = ((row.status, query.statuses), (row.type, query.types), (row.agent, query.agents))
    found += [column.in_([str(value) for value in values]) for column, values in choices if values]
    if query.name:
        found.append(_named(query, table))
    if query.search:
        found.append(Position(row.folded, sa.literal(query.search.casefold(), SafeText)) > 0)
    if query.jobs:
        found.append(_of_jobs(row.job, query.jobs))
    return found + [_has_tag(table, tag) for tag in wanted_tags(query)]


def begins_with(column: sa.ColumnElement[str], prefix: str) -> Condition:
    """Return a condition that can use an index of the column."""
    return column.between(prefix, prefix + LAST_CHARACTER * 4)


def _has_tag(table: sa.FromClause, tag: str) -> Condition:
    tagged = sa.select(task_tags.c.task).where(task_tags.c.task == table.c.id, task_tags.c.tag == tag)
    # With EXISTS, PostgreSQL may read all tasks with the tag in order to check a few.
    return tagged.scalar_subquery().is_not(None)


def _named(query: Query, table: sa.FromClause) -> Condition:
    by_name = begins_with(table.c.name, query.name)
    by_function = Position(table.c.folded, sa.literal(FUNCTION_MARK + query.name, SafeText)) > 0
    return by_name | by_function if names_function(query) else by_name


def _of_jobs(column: sa.ColumnElement[str], patterns: Sequence[str]) -> Condition:
    def fits(pattern: str) -> Condition:
        # LIKE ignores case in SQLite. A job's id has only letters, digits and `._-`.
        parts = (
            "".join(character if character.isalnum() else f"\\{character}" for character in part)
            for part in pattern.split("*")
        )
        return jobs.c.job.regexp_match(f"^{'.*'.join(parts)}$")

    if not any("*" in pattern for pattern in patterns):
        return column.in_(patterns)
    return column.in_(sa.select(jobs.c.job).where(sa.or_(*map(fits, patterns))))

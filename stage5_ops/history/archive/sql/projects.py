"""Selects the rows of some projects in `tasks`, `workflows` and `runs`."""

import sqlalchemy as sa

from common.features.stage5.teams.indexes import RunScope
from common.features.stage5.teams.projects import DEFAULT_PROJECT
from common.text.timestamps import to_ms_or_zero
from stage5_ops.history.archive.sql.schema import runs

_NEWEST = sa.select(sa.func.max(runs.c.created_ms)).where(
    runs.c.job == sa.bindparam("job"),
    runs.c.project == sa.bindparam("project"),
    runs.c.created_ms <= sa.bindparam("until"),
)


def ranges(scope: RunScope | None, table: sa.FromClause) -> list[sa.ColumnElement[bool]]:
    """Return the range of each project in an index by project. Without a scope, one range has all rows."""
    if scope is None:
        return [sa.true()]
    # `+ 0` keeps the planner from choosing an index for this time.
    return [
        (table.c.project == _stored(project)) & (table.c.created_ms + 0 > to_ms_or_zero(since) if since else sa.true())
        for project, since in scope.since.items()
    ] or [sa.false()]


def newest_foreign_run(connection: sa.Connection, job: str, scope: RunScope) -> int:
    """Return when the job's newest run outside the scope was created (ms), or 0."""
    # A job can only ever have belonged to these two projects.
    owners, times = {DEFAULT_PROJECT, job.partition("-")[0]}, [0]
    for project in owners:
        until = to_ms_or_zero(scope.since[project]) if project in scope.since else 2**62
        if until:
            times.append(connection.scalar(_NEWEST, {"job": job, "project": _stored(project), "until": until}) or 0)
    return max(times)


def _stored(project: str) -> str:
    return "" if project == DEFAULT_PROJECT else project

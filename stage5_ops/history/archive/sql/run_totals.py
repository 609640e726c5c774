"""Counts a job's runs by day without reading them: a job that runs every minute has half a million a year.

Triggers on `runs` keep the sums of each quarter of an hour, at which the days of all time zones begin. The table is
derived, so it is not in schema.metadata: a copy of `runs` fills it again. The few runs that have waited for
people are read, to subtract those waits.
"""

from bisect import bisect_right
from collections.abc import Sequence
from itertools import groupby, pairwise
from typing import NamedTuple

import sqlalchemy as sa

from common.features.stage5.teams.indexes import RunScope
from stage5_ops.history.archive.sql.database import ArchiveDatabase

SLOT_MS = 900_000


class Totals(NamedTuple):
    """The ended runs of a period. `succeeded_ms` is the sum of the durations of the successful ones."""

    succeeded: int = 0
    failed: int = 0
    cancelled: int = 0
    succeeded_ms: int = 0


_SUMS = sa.text(
    "SELECT (slot - :first) / :width, sum(succeeded), sum(failed), sum(cancelled), sum(succeeded_ms)"
    " FROM run_totals WHERE job = :job AND slot >= :start AND slot < :end GROUP BY 1"
)
_OF_RUNS = sa.text(
    "SELECT count(CASE status WHEN 'SUCCESS' THEN 1 END), count(CASE status WHEN 'FAILED' THEN 1 END),"
    " count(CASE status WHEN 'CANCELLED' THEN 1 END),"
    " coalesce(sum(CASE status WHEN 'SUCCESS' THEN finished_ms - started_ms END), 0)"
    " FROM runs WHERE job = :job AND created_ms > :after AND created_ms < :end"
)
_WAITS = sa.text(
    "SELECT created_ms, waited_ms FROM runs WHERE job = :job AND status = 'SUCCESS' AND waited_ms IS NOT NULL"
    " AND created_ms >= :start AND created_ms < :end"
)


def totals_between(
    database: ArchiveDatabase, job: str, times_ms: Sequence[int], scope: RunScope | None = None
) -> list[Totals]:
    """Return the totals of the runs that were created between each time and the next. Raises Unavailable.

    With a scope, only the runs after the job's newest foreign one count.
    """
    after = database.newest_foreign_runs([job], scope)[job] if scope else 0
    own_slot = after // SLOT_MS + 1 if after else 0
    periods, found = pairwise(time_ms // SLOT_MS for time_ms in times_ms), list[Totals]()
    with database.reading() as connection:
        # One statement for each series of days with the same length; a change to summer time ends a series.
        for width, group in groupby(periods, lambda period: period[1] - period[0]):
            series = list(group)
            values = {"job": job, "first": series[0][0], "end": series[-1][1], "width": max(width, 1)}
            values["start"] = max(series[0][0], own_slot)
            sums = {row[0]: Totals(*map(int, row[1:])) for row in connection.execute(_SUMS, values)}
            found += [sums.get(number, Totals()) for number in range(len(series))]
        if after and times_ms[0] <= after < times_ms[-1]:
            # The sums of this one slot include foreign runs.
            rest = connection.execute(_OF_RUNS, {"job": job, "after": after, "end": own_slot * SLOT_MS}).one()
            at = bisect_right(times_ms, after) - 1
            found[at] = Totals(*(total + int(more) for total, more in zip(found[at], rest, strict=True)))
        period = {"job": job, "start": max(times_ms[0], after + 1), "end": times_ms[-1]}
        for created_ms, waited_ms in connection.execute(_WAITS, period):
            at = bisect_right(times_ms, created_ms) - 1
            found[at] = found[at]._replace(succeeded_ms=found[at].succeeded_ms - waited_ms)
    return found

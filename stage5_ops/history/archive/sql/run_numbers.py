"""Finds archived runs by their numbers.

At least one task of each run has a row like `#release#000000000000042#workflow` in `task_tags`. The table `runs` has
no column for the number.
"""

import re
from collections.abc import Iterator

import sqlalchemy as sa

from common.features.stage5.teams.stored_run import StoredRun
from stage5_ops.base.runs import KINDS, Kind, RunRef
from stage5_ops.history.archive.sql.rows import MAX_INDEXED, Row
from stage5_ops.history.archive.sql.schema import task_tags, tasks


def tag_rows(kind: Kind, run: StoredRun, row_id: int) -> Iterator[Row]:
    """Yield the row for a run, if it has a number. `row_id` is that of any of its tasks."""
    if (number := run.job_number_text[:15]).isdecimal():
        yield {"task": row_id, "tag": _tag(run.job_id[:MAX_INDEXED], int(number), kind)}


def find(connection: sa.Connection, job_id: str, number: int) -> RunRef | None:
    """Return the run with this number."""
    tags = [_tag(job_id, number, kind) for kind in KINDS]
    select = sa.select(task_tags.c.tag, tasks.c.task_id, tasks.c.workflow).join_from(task_tags, tasks)
    if not (row := connection.execute(select.where(task_tags.c.tag.in_(tags))).first()):
        return None
    return RunRef("task", row.task_id) if row.tag.endswith("#task") else RunRef("workflow", row.workflow)


def highest(connection: sa.Connection) -> dict[str, int]:
    """Return the highest number of each job. It reads one entry of the index for each."""
    found, below, column = {}, "$", task_tags.c.tag
    select = sa.select(sa.func.max(column)).where(column > "#", column < sa.bindparam("below"))
    while tag := connection.scalar(select, {"below": below}):
        below = tag
        if parts := re.match(r"#([^#]+)#([0-9]{15})#", tag):
            found[parts[1]], below = int(parts[2]), f"#{parts[1]}#"
    return found


def _tag(job_id: str, number: int, kind: Kind) -> str:
    return f"#{job_id}#{number:015}#{kind}"

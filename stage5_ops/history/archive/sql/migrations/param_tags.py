"""Indexes the parameters of the runs that were archived earlier. The version of the schema stays the same."""

from collections.abc import Iterator
from contextlib import suppress

import sqlalchemy as sa

from common.domain.errors import CorruptTask
from common.features.queries.search import pairs_in
from stage5_ops.base.store.tasks import StoredTask
from stage5_ops.history.archive.sql.rows import Row, param_tags, unpack
from stage5_ops.history.archive.sql.schema import properties, task_bodies, task_tags, tasks
from stage5_ops.history.archive.sql.statements import upsert

DONE = "param_tags"
"""The property that says that all parameters are indexed."""
BATCH_SIZE = 500


def exist(connection: sa.Connection) -> bool:
    """Return whether the parameters of all runs are in `task_tags`."""
    return connection.scalar(sa.select(properties.c.name).where(properties.c.name == DONE)) is not None


def add(connection: sa.Connection) -> None:
    """Add them. It reads each task of a job once."""
    of_jobs = sa.select(tasks.c.id, task_bodies.c.body).join_from(tasks, task_bodies)
    # `|| ''` keeps the planner from sorting the whole index of jobs for each batch.
    of_jobs = of_jobs.where(tasks.c.job + "" != "").order_by(tasks.c.id).limit(BATCH_SIZE)
    last_id = 0
    while batch := connection.execute(of_jobs.where(tasks.c.id > last_id)).all():
        upsert(connection, task_tags, [tag for row in batch for tag in _tag_rows(row.id, row.body)])
        last_id = batch[-1].id
    connection.execute(properties.insert().values(name=DONE, value="1"))


def _tag_rows(row_id: int, body: bytes) -> Iterator[Row]:
    # A damaged task must not keep the archive from opening. Reading that task reports the damage.
    with suppress(CorruptTask):
        fields, _ = unpack(body, "a task")
        for tag in param_tags(pairs_in(StoredTask(fields).job_params_json)):
            yield {"task": row_id, "tag": tag}

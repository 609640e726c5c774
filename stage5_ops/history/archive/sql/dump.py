"""Reads or deletes all records, for backups, and picks some for `dts doctor`."""

import random
from collections.abc import Iterator, Sequence
from typing import Any

import sqlalchemy as sa

from stage5_ops.history.archive.sql import lookups, schema
from stage5_ops.history.archive.sql.records import ArchivedTask, ArchivedWorkflow, AuditRecord
from stage5_ops.history.archive.sql.rows import unpack

BATCH = 200


def workflows(connection: sa.Connection) -> Iterator[ArchivedWorkflow]:
    """Yield all workflows. Raises CorruptTask."""
    for rows in _pages(connection, schema.workflows):
        yield from map(lookups.load_workflow, rows)


def tasks(connection: sa.Connection) -> Iterator[ArchivedTask]:
    """Yield them in the order in which they were first stored. Raises CorruptTask."""
    for rows in _pages(connection, schema.tasks):
        yield from lookups.load_tasks(connection, rows)


def audit(connection: sa.Connection) -> Iterator[AuditRecord]:
    """Yield the audit log, oldest first. Raises CorruptTask."""
    for rows in _pages(connection, schema.audit):
        for row in rows:
            yield AuditRecord(f"{row.at_ms}-{row.number}", unpack(row.body, "an entry of the audit log"))


def sample(connection: sa.Connection, size: int) -> list[ArchivedTask]:
    """Return tasks at random, and as many whose output is an object. Raises CorruptTask."""
    task, output = schema.tasks.c, schema.outputs.c
    first, last = (connection.scalar(sa.select(end(task.id))) or 0 for end in (sa.func.min, sa.func.max))
    ids = random.sample(range(first, last + 1), min(size, last + 1 - first))
    # A bounded range, because there may be no such output at all.
    start = random.randint(first, max(first, last - 100 * size))
    large = sa.select(output.task).where(output.task.between(start, start + 100 * size), output.key != "").limit(size)
    ids += connection.scalars(large)
    return lookups.load_tasks(connection, list(lookups.where_in(connection, sa.select(schema.tasks), task.id, ids)))


def summary(connection: sa.Connection) -> list[tuple[int, ...]]:
    """Return a few numbers that change when a record is added, replaced or deleted."""
    times = (schema.tasks.c.revision, schema.workflows.c.revision, schema.audit.c.at_ms)
    # The sum of the whole numbers could overflow.
    return [tuple(connection.execute(sa.select(sa.func.count(), sa.func.sum(ms % 2**31))).one()) for ms in times]


def is_empty(connection: sa.Connection) -> bool:
    """Return whether it has no record of any kind."""
    return not any(connection.scalar(sa.select(sa.exists().select_from(table))) for table in _data_tables())


def delete_some(connection: sa.Connection) -> bool:
    """Delete a part of all records, but not the archive's id. Returns whether there may be more."""
    ids = list(connection.scalars(sa.select(schema.tasks.c.id).limit(lookups.MAX_VALUES)))
    connection.execute(sa.delete(schema.tasks).where(schema.tasks.c.id.in_(ids)))
    for table in () if ids else _data_tables():
        connection.execute(sa.delete(table))
    return bool(ids)


def _data_tables() -> list[sa.Table]:
    return [table for table in reversed(schema.metadata.sorted_tables) if table is not schema.properties]


def _pages(connection: sa.Connection, table: sa.Table) -> Iterator[Sequence[Any]]:
    key = list(table.primary_key)
    select = first = sa.select(table).order_by(*key).limit(BATCH)
    while rows := connection.execute(select).all():
        yield rows
        select = first.where(sa.tuple_(*key) > tuple(getattr(rows[-1], column.name) for column in key))

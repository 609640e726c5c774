"""Statements that write many rows, for both databases."""

from collections.abc import Mapping, Sequence
from functools import cache
from typing import Any

import sqlalchemy as sa

from common.domain.batches import batches
from stage5_ops.history.archive.sql.lookups import MAX_VALUES
from stage5_ops.history.archive.sql.schema import tasks

Rows = Sequence[Mapping[str, Any]]


def insert(connection: sa.Connection, table: sa.Table, rows: Rows) -> None:
    """Insert rows, if there are any."""
    if rows:
        connection.execute(table.insert(), rows)


def upsert(connection: sa.Connection, table: sa.Table, rows: Rows, *, add: bool = False) -> None:
    """Insert rows. Where the primary key exists, replace the other given columns, or add to them."""
    if rows:
        dialect = connection.dialect
        statement = _upsert(dialect.name, table, tuple(rows[0]), add=add, can_return=dialect.insert_returning)
        connection.execute(statement, rows)


@cache
def _upsert(dialect: str, table: sa.Table, names: tuple[str, ...], *, add: bool, can_return: bool) -> Any:
    """Cached, because building a statement takes longer than writing a few rows."""
    # Each dialect takes a while to import, and a process needs only one.
    statement: Any
    if dialect == "sqlite":
        from sqlalchemy.dialects import sqlite

        statement = sqlite.insert(table)
    else:
        from sqlalchemy.dialects import postgresql

        statement = postgresql.insert(table)
    new = statement.excluded
    values = {name: table.c[name] + new[name] if add else new[name] for name in names if not table.c[name].primary_key}
    if values:
        statement = statement.on_conflict_do_update(index_elements=list(table.primary_key), set_=values)
    else:
        statement = statement.on_conflict_do_nothing()
    if table is tasks and dialect == "sqlite" and can_return:
        # With RETURNING, SQLAlchemy puts many rows into one statement. FTS5 writes a segment after each statement.
        # SQLite has RETURNING from 3.35 on.
        statement = statement.returning(tasks.c.id)
    return statement


def delete_in(connection: sa.Connection, column: sa.Column[Any], values: Sequence[Any]) -> None:
    """Delete the rows whose column has one of the values."""
    for batch in batches(values, MAX_VALUES):
        connection.execute(sa.delete(column.table).where(column.in_(batch)))


def delete_each(connection: sa.Connection, columns: Sequence[sa.Column[Any]], keys: Sequence[Sequence[Any]]) -> None:
    """Delete the rows whose columns have the values of one of the keys."""
    if keys:
        names = [f"key_{column.name}" for column in columns]
        matches = (column == sa.bindparam(name) for column, name in zip(columns, names, strict=True))
        values = [dict(zip(names, key, strict=True)) for key in keys]
        connection.execute(sa.delete(columns[0].table).where(*matches), values)

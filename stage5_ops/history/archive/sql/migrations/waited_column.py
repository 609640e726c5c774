"""Adds `runs.waited_ms`. As in project_columns.py, the version of the schema stays the same."""

import sqlalchemy as sa

from stage5_ops.history.archive.sql.schema import create_index, runs, runs_with_waits


def exist(connection: sa.Connection) -> bool:
    """Return whether an archive has the column and its index."""
    return any(column["name"] == "waited_ms" for column in sa.inspect(connection).get_columns(runs.name))


def add(connection: sa.Connection) -> None:
    """Add them. No row is rewritten."""
    connection.exec_driver_sql("ALTER TABLE runs ADD COLUMN waited_ms BIGINT")
    create_index(runs_with_waits, connection)

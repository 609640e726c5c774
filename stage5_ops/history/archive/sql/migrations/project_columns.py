"""Adds the columns and indexes for projects.

The version of the schema stays the same. The rows that exist already belong to the project `default`.
"""

import sqlalchemy as sa

from stage5_ops.history.archive.sql.schema import create_index, runs, tasks, workflows


def exist(connection: sa.Connection) -> bool:
    """Return whether an archive has them."""
    return any(column["name"] == "project" for column in sa.inspect(connection).get_columns(tasks.name))


def add(connection: sa.Connection) -> None:
    """Add them. No row is rewritten, but each index reads its table once."""
    for table in (tasks, workflows, runs):
        column = sa.schema.CreateColumn(table.c.project).compile(connection)
        connection.exec_driver_sql(f"ALTER TABLE {table.name} ADD COLUMN {column}")
        for index in table.indexes:
            if "project" in index.columns:
                create_index(index, connection)

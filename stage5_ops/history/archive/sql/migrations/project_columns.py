"""Adds the columns and indexes for projects.

The version of the schema stays the same, so older task-managers go on using the database during an upgrade and after
going back. The rows that they write belong to `default`. That is right, because they can't serve a store with projects.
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

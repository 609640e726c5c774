"""The mark of a database into which another archive is being moved."""

import json
from typing import NamedTuple

import sqlalchemy as sa

from stage5_ops.history.archive.sql.schema import properties

NAME = "unfinished move"


class MoveMark(NamedTuple):
    """What is being copied, and where its files go."""

    source: str
    """The id of the original archive."""
    files: str
    """The folder or bucket of the copy."""
    contents: str
    """A digest that changes when the original does."""


def read(connection: sa.Connection) -> MoveMark | None:
    """Return the mark, if the database has one."""
    text = connection.scalar(sa.select(properties.c.value).where(properties.c.name == NAME))
    return MoveMark(*json.loads(text)) if text else None


def write(connection: sa.Connection, mark: MoveMark | None) -> None:
    """Replace the mark; None removes it."""
    connection.execute(sa.delete(properties).where(properties.c.name == NAME))
    if mark:
        connection.execute(properties.insert().values(name=NAME, value=json.dumps(mark)))

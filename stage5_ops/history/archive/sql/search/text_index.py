"""Stores the excerpts of logs, with a trigram index of their words: FTS5 in SQLite, pg_trgm in PostgreSQL.

The index only makes searches faster. If the database can't create it, they read the rows, and give the same answers.
"""

import logging
import time
import zlib
from collections.abc import Sequence

import sqlalchemy as sa

from common.domain.batches import batches
from stage5_ops.history.archive.sql.columns import Position
from stage5_ops.history.archive.sql.schema import output_texts
from stage5_ops.history.archive.sql.search.search_text import index_words
from stage5_ops.history.archive.sql.statements import delete_each, insert

log = logging.getLogger("dts.archive")

INDEX = "output_texts_index"
ROWS_AT_ONCE = 1000
_SQLITE = (
    """CREATE VIRTUAL TABLE output_texts_index USING fts5(
        words, content=output_texts, content_rowid=id, tokenize='trigram case_sensitive 1', detail=none, columnsize=0
    )""",
    """CREATE TRIGGER output_texts_insert AFTER INSERT ON output_texts BEGIN
        INSERT INTO output_texts_index (rowid, words) VALUES (new.id, new.words);
    END""",
    """CREATE TRIGGER output_texts_delete AFTER DELETE ON output_texts BEGIN
        INSERT INTO output_texts_index (output_texts_index, rowid, words) VALUES ('delete', old.id, old.words);
    END""",
)


def create(connection: sa.Connection) -> None:
    """Create the index of the empty table, or log why that is not possible."""
    try:
        with connection.begin_nested():
            if connection.dialect.name == "sqlite":
                for statement in _SQLITE:
                    connection.exec_driver_sql(statement)
            else:
                _create_in_postgres(connection)
    except sa.exc.DBAPIError as error:
        cause = str(error.orig).strip().partition("\n")[0]
        log.warning(
            "searches in output will be slow without their index (%s); see `dts docs tasks#search-in-output`", cause
        )


def _create_in_postgres(connection: sa.Connection) -> None:
    connection.exec_driver_sql("CREATE EXTENSION IF NOT EXISTS pg_trgm")
    # Hosted databases keep extensions in a schema of their own.
    where = "SELECT extnamespace::regnamespace::text FROM pg_extension WHERE extname = 'pg_trgm'"
    schema = connection.exec_driver_sql(where).scalar_one()
    connection.exec_driver_sql(f"CREATE INDEX {INDEX} ON output_texts USING gin (words {schema}.gin_trgm_ops)")


def exists(connection: sa.Connection) -> bool:
    """Return whether the database has the index."""
    if connection.dialect.name == "sqlite":
        return bool(connection.scalar(sa.text("SELECT 1 FROM sqlite_master WHERE name = :name"), {"name": INDEX}))
    return bool(connection.scalar(sa.text("SELECT to_regclass(:name) IS NOT NULL"), {"name": INDEX}))


def store(connection: sa.Connection, excerpts: Sequence[tuple[int, int, str]]) -> None:
    """Store the excerpt of each row of `tasks` and attempt, in place of an earlier one. Needs the write lock."""
    if not excerpts:
        return
    column = output_texts.c
    last, last_task = (
        connection.scalar(sa.select(sa.func.max(id_column))) or 0 for id_column in (column.id, column.task)
    )
    delete_each(
        connection, (column.task, column.attempt), [excerpt[:2] for excerpt in excerpts if excerpt[0] <= last_task]
    )
    rows = [
        (last + number, task, attempt, " ".join(index_words(text)), zlib.compress(text.encode(errors="replace"), 3))
        for number, (task, attempt, text) in enumerate(excerpts, 1)
        if text
    ]
    if connection.dialect.name != "sqlite":
        insert(connection, output_texts, [dict(zip(column.keys(), row, strict=True)) for row in rows])
        return
    # FTS5 writes a new segment after each statement, so one statement takes many rows.
    for part in batches(rows, ROWS_AT_ONCE):
        statement = "INSERT INTO output_texts VALUES " + ",".join(["(?,?,?,?,?)"] * len(part))  # noqa: S608
        connection.exec_driver_sql(statement, tuple(value for row in part for value in row))


def unpack(stored: bytes) -> str:
    """Return the text in the column `excerpt`."""
    return zlib.decompress(stored).decode()


def has_words(words: Sequence[str]) -> sa.ColumnElement[bool]:
    """Return the condition that a row has all these parts of words. It does not use the index."""
    return sa.and_(sa.true(), *(Position(output_texts.c.words, word) > 0 for word in words))


def few_tasks(connection: sa.Connection, words: Sequence[str], most: int, seconds: float) -> list[int] | None:
    """Return the rows of `tasks` whose output has all words; None if the index can't name at most so many in time."""
    long = [word for word in words if len(word) >= 3]
    if not long or not exists(connection):
        return None
    if connection.dialect.name == "sqlite":
        return _few_in_sqlite(connection, words, most, seconds)
    select = sa.select(output_texts.c.task).where(has_words(words)).limit(most + 1)
    select = select.where(*(output_texts.c.words.like(f"%{word}%") for word in long))
    savepoint = connection.begin_nested()
    try:
        connection.exec_driver_sql(
            f"SET LOCAL enable_seqscan = off; SET LOCAL statement_timeout = {seconds * 1000:.0f}"
        )
        found = list(connection.scalars(select))
    except sa.exc.OperationalError as error:
        if getattr(error.orig, "sqlstate", "") != "57014":  # query_canceled
            raise
        return None
    finally:
        # This also restores the settings.
        savepoint.rollback()
    return found if len(found) <= most else None


def _few_in_sqlite(connection: sa.Connection, words: Sequence[str], most: int, seconds: float) -> list[int] | None:
    trigrams = dict.fromkeys(f'"{word[at : at + 3]}"' for word in words for at in range(len(word) - 2))
    index = sa.table(INDEX, sa.column("rowid"))
    select = (
        sa.select(output_texts.c.task, has_words(words))
        .join_from(index, output_texts, output_texts.c.id == index.c.rowid)
        .where(sa.literal_column(INDEX).op("MATCH")(" AND ".join(trigrams)))
    )
    found, deadline = list[int](), time.monotonic() + seconds
    with connection.execute(select) as rows:
        for task, has_all in rows:
            found += [task] if has_all else []
            if len(found) > most or time.monotonic() > deadline:
                return None
    return found

"""Internal. Finds the archived tasks that have a text in their excerpts, in the order of a list.

A common text is found among the newest tasks, and a rare one by the index; see finding.py. Both only propose tasks.
"""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

import sqlalchemy as sa

from common.domain.job_patterns import matches
from common.domain.query import Query
from stage5_ops.archive.sql.database import ArchiveDatabase
from stage5_ops.archive.sql.lists import finding
from stage5_ops.archive.sql.records import ListEntry, TaskKey
from stage5_ops.archive.sql.schema import jobs, output_texts, tasks
from stage5_ops.archive.sql.search import text_index
from stage5_ops.archive.sql.search.search_text import MatchingLine, index_words, matching_line

INDEX_SECONDS = 0.6
"""How long the index may take. After that, tasks are read in their order."""
CHECKED = 1000
"""How many proposed tasks one step checks, once the first proposals were not enough."""


class TextSearch:
    """One request's search. With `patterns`, only in the tasks of these jobs. Not thread-safe; raises Unavailable."""

    windows: Sequence[int] = (4000,)
    """Short, so that the caller can look at the time between two steps."""

    def __init__(self, database: ArchiveDatabase, text: str, query: Query, patterns: Sequence[str] | None) -> None:
        self._database, self._text, self._query, self._patterns = database, text, query, patterns
        self._words = sorted(index_words(text), key=len, reverse=True)
        self._begun, self._asked_index = False, False
        self._few: list[int] | None = None

    def step(self, limit: int, cursor: str) -> tuple[list[tuple[TaskKey, MatchingLine]], str]:
        """Return up to `limit` matches after `cursor`, and where to continue or ''. Raises InvalidTask."""
        with self._database.reading() as connection:
            query = self._allowed(connection)
            if query is None:
                return [], ""
            page = finding.find(connection, query, max(limit, CHECKED) if self._begun else limit, cursor, self)
            self._begun, texts = True, self._texts(connection, page.entries)
        found = []
        for entry in page.entries:
            lines = (matching_line(self._text, text_index.unpack(one), at) for at, one in texts.get(entry.key, ()))
            if line := next(filter(None, lines), None):
                found.append((entry.key, line))
                if len(found) == limit and entry is not page.entries[-1]:
                    return found, entry.cursor
        return found, page.next_cursor

    def condition(self, rows: sa.FromClause) -> sa.ColumnElement[bool]:
        """Implements finding.Narrowing."""
        texts = sa.select(output_texts.c.attempt).where(output_texts.c.task == rows.c.id)
        # With EXISTS, PostgreSQL may read all texts in order to check a few.
        return texts.where(text_index.has_words(self._words)).limit(1).scalar_subquery().is_not(None)

    def few(self, connection: sa.Connection) -> list[int] | None:
        """Implements finding.Narrowing."""
        if not self._asked_index:
            self._asked_index = True
            self._few = text_index.few_tasks(connection, self._words, finding.FEW, INDEX_SECONDS)
        return self._few

    def _allowed(self, connection: sa.Connection) -> Query | None:
        """Return the query for the jobs that may be searched, so that not even a cursor names another task."""
        if self._patterns is None:
            return self._query
        wanted = self._query.jobs or ["*"]
        ids = [one for one in connection.scalars(sa.select(jobs.c.job)) if matches(self._patterns, one)]
        ids = [one for one in ids if matches(wanted, one)]
        return replace(self._query, jobs=tuple(ids)) if ids else None

    def _texts(self, connection: sa.Connection, entries: Sequence[ListEntry]) -> dict[TaskKey, list[tuple[int, Any]]]:
        """Return the attempts of these tasks that may match, the latest first, with their packed excerpts."""
        column, found = output_texts.c, dict[TaskKey, list[tuple[int, Any]]]()
        select = (
            sa.select(tasks.c.task_id, tasks.c.created_ms, column.attempt, column.excerpt)
            .join_from(tasks, output_texts, column.task == tasks.c.id)
            .where(tasks.c.task_id.in_([one.task_id for one in entries]), text_index.has_words(self._words))
        )
        finding.prefer_indexes(connection)
        for task_id, created_ms, attempt, excerpt in connection.execute(select) if entries else ():
            found.setdefault(TaskKey(task_id, created_ms), []).append((attempt, excerpt))
        return {key: sorted(texts, reverse=True) for key, texts in found.items()}

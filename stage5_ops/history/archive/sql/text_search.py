"""Proposes the archived tasks that may have a text in their output, in the order of a list.

These are the tasks whose excerpts have its words, and all tasks with a log that is longer than its excerpt. A quick
search leaves out the latter, so it can find a rare text by the index; see finding.py.
"""

from collections import defaultdict
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace

import sqlalchemy as sa

from common.domain.errors import CorruptTask
from common.domain.query import Query
from common.text.name_patterns import matches
from stage5_ops.history.archive.sql import lookups
from stage5_ops.history.archive.sql.database import ArchiveDatabase
from stage5_ops.history.archive.sql.lists import finding
from stage5_ops.history.archive.sql.records import ArchivedOutput, ListEntry
from stage5_ops.history.archive.sql.rows import unpack
from stage5_ops.history.archive.sql.schema import jobs, output_texts, outputs, task_bodies
from stage5_ops.history.archive.sql.search import text_index
from stage5_ops.history.archive.sql.search.excerpts import HEAD, TAIL
from stage5_ops.history.archive.sql.search.search_text import SearchRequest, index_words
from stage5_ops.history.archive.sql.search.whole_logs import Candidate, CandidateLog

INDEX_SECONDS = 0.6
"""How long the index may take. After that, tasks are read in their order."""
CHECKED = 500
"""How many tasks one step proposes, once the first proposals were not enough."""
_IS_LONG = outputs.c.size > HEAD + TAIL


class TextSearch:
    """One request's search. Not thread-safe; raises Unavailable."""

    windows: Sequence[int] = (4000,)
    """Short, so that the caller can look at the time between two steps."""

    def __init__(self, database: ArchiveDatabase, request: SearchRequest) -> None:
        self._database, self._query, self._patterns = database, request.query, request.patterns
        self._words, self._quick = sorted(index_words(request.text), key=len, reverse=True), request.quick
        self._begun, self._asked_index = False, False
        self._few: list[int] | None = None

    def candidates(self, limit: int, cursor: str) -> tuple[list[Candidate], str]:
        """Return the next tasks to check for `limit` matches, and where to continue or ''. Raises InvalidTask."""
        with self._database.reading() as connection:
            query = self._allowed(connection)
            if query is None:
                return [], ""
            page = finding.find(connection, query, max(limit, CHECKED) if self._begun else limit, cursor, self)
            self._begun = True
            return self._with_logs(connection, page.entries), page.next_cursor

    def condition(self, rows: sa.FromClause) -> sa.ColumnElement[bool]:
        """Implements finding.Narrowing."""
        texts = sa.select(output_texts.c.attempt).where(output_texts.c.task == rows.c.id)
        # With EXISTS, PostgreSQL may read all texts in order to check a few.
        has_words = texts.where(text_index.has_words(self._words)).limit(1).scalar_subquery().is_not(None)
        long_logs = sa.select(outputs.c.attempt).where(outputs.c.task == rows.c.id, _IS_LONG)
        return has_words if self._quick else long_logs.limit(1).scalar_subquery().is_not(None) | has_words

    def few(self, connection: sa.Connection) -> list[int] | None:
        """Implements finding.Narrowing."""
        if self._quick and not self._asked_index:
            self._asked_index = True
            self._few = text_index.few_tasks(connection, self._words, finding.FEW, INDEX_SECONDS)
        return self._few

    def _allowed(self, connection: sa.Connection) -> Query | None:
        """Return the query for the jobs that may be searched, so that not even a cursor names another task."""
        if self._patterns is None:
            return self._query
        wanted = self._query.jobs or ["*"]
        ids = [job_id for job_id in connection.scalars(sa.select(jobs.c.job)) if matches(self._patterns, job_id)]
        ids = [job_id for job_id in ids if matches(wanted, job_id)]
        return replace(self._query, jobs=tuple(ids)) if ids else None

    def _with_logs(self, connection: sa.Connection, entries: Sequence[ListEntry]) -> list[Candidate]:
        finding.prefer_indexes(connection)
        ids = {key: row.id for key, row in lookups.task_rows(connection, (entry.key for entry in entries)).items()}
        column = output_texts.c
        select = sa.select(column.task, column.attempt, column.excerpt).where(text_index.has_words(self._words))
        excerpts = {
            (task, attempt): text_index.unpack(packed)
            for task, attempt, packed in lookups.where_in(connection, select, column.task, ids.values())
        }
        long_logs = {} if self._quick else _long_logs(connection, list(ids.values()))
        encodings = _encodings(connection, [task for task, _ in long_logs])
        logs = defaultdict[int, list[CandidateLog]](list)
        for task, attempt in sorted(excerpts.keys() | long_logs.keys(), reverse=True):
            logs[task].append(CandidateLog(attempt, excerpts.get((task, attempt), ""), long_logs.get((task, attempt))))
        return [Candidate(entry, encodings.get(ids[entry.key], ""), tuple(logs[ids[entry.key]])) for entry in entries]


def _long_logs(connection: sa.Connection, ids: Sequence[int]) -> dict[tuple[int, int], ArchivedOutput]:
    rows = lookups.where_in(connection, sa.select(outputs).where(_IS_LONG), outputs.c.task, ids)
    return {(task, attempt): ArchivedOutput(attempt, size, key, data) for task, attempt, size, key, data in rows}


def _encodings(connection: sa.Connection, ids: Sequence[int]) -> dict[int, str]:
    found = {}
    for task, body in lookups.where_in(connection, sa.select(task_bodies), task_bodies.c.task, ids):
        # One damaged row must not end every search.
        with suppress(CorruptTask):
            found[task] = unpack(body, "a task")[0].get("outputEncoding", "")
    return found

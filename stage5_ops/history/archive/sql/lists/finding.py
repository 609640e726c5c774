"""Finds the tasks that match a query, in a time that does not depend on the size of the archive.

A query planner can't know whether a filter matches a million rows or none, and a wrong guess reads the whole table.
So each statement here names the rows that it may read in a subquery with a LIMIT:

1. Read a few tasks in the order of the list, and some more if that is likely to fill the page. Most lists are complete
   after that.
2. If an index has few rows for one of the filters, read all of those and sort them.
3. Otherwise each filter is common, so read on in order. As in Redis, the page is short if too few tasks match.
"""

from collections.abc import Iterator, Sequence
from typing import Any, Protocol

import sqlalchemy as sa

from common.domain.query import Query, names_function
from common.features.queries.search import COUNTED
from common.features.stage5.teams.indexes import scope_of
from stage5_ops.history.archive.sql import projects
from stage5_ops.history.archive.sql.columns import safe_text
from stage5_ops.history.archive.sql.lists import filters
from stage5_ops.history.archive.sql.lists.filters import Condition
from stage5_ops.history.archive.sql.records import ListEntry, ListPage
from stage5_ops.history.archive.sql.rows import wanted_tags
from stage5_ops.history.archive.sql.schema import task_tags, tasks

FIRST_WINDOW = 1000
"""How many tasks step 1 reads, in addition to the page's size."""
LIKELY = 16
"""Step 1 reads on if it has filled 1/LIKELY of the page. In a large archive, an index would name too many rows."""
FEW = 5000
"""The most rows that step 2 reads."""
MAX_TRIGRAMS = 12
"""How many trigrams of a text are looked up. More of them would hardly narrow the candidates."""
WINDOWS = (8000, 32_000)
"""How many tasks step 3 reads, in turn."""
MAX_RANGES = 12
"""The most ranges of an index that are merged."""

Place = tuple[int, str]
"""A score and an id."""
Select = sa.Select[*tuple[Any, ...]]


class Narrowing(Protocol):
    """A filter in addition to those of a query, with an index of its own."""

    windows: Sequence[int]
    """In place of WINDOWS."""

    def condition(self, rows: sa.FromClause) -> Condition:
        """Return what a row with the columns of `tasks` must meet."""

    def few(self, connection: sa.Connection) -> list[int] | None:
        """Return at most FEW ids of rows that include all that meet it, or None."""


def find(connection: sa.Connection, query: Query, limit: int, cursor: str, also: Narrowing | None = None) -> ListPage:
    """See ArchiveDatabase.find."""
    after = filters.position_of(cursor) if cursor else None
    exact = filters.with_job_ids(connection, query)
    windows = also.windows if also else WINDOWS
    return _Finder(connection, exact, max(limit, 1), also).page(after, windows) if exact else ListPage([], "")


def for_counting(connection: sa.Connection, query: Query) -> ListPage:
    """Return the first matches. It omits step 3: like Redis, it gives up after about COUNTED tasks."""
    exact = filters.with_job_ids(connection, query)
    return _Finder(connection, exact, COUNTED, None).page(None, ()) if exact else ListPage([], "")


def prefer_indexes(connection: sa.Connection) -> None:
    """Keep PostgreSQL from scanning tables for the rest of this transaction.

    It expects matches to be spread evenly, and would scan a table for those that are all at its end.
    """
    if connection.dialect.name == "postgresql":
        connection.exec_driver_sql(
            "SET LOCAL enable_seqscan = off; SET LOCAL enable_hashjoin = off; SET LOCAL enable_mergejoin = off"
        )


class _Finder:
    def __init__(self, connection: sa.Connection, query: Query, limit: int, also: Narrowing | None) -> None:
        self._connection, self._query, self._limit = connection, query, limit
        self._ranges, self._also = _ranges(query), also

    def page(self, after: Place | None, windows: Sequence[int]) -> ListPage:
        found, after = self._window(after, FIRST_WINDOW + self._limit)
        if windows and after and self._limit / LIKELY <= len(found) <= self._limit:
            entries, after = self._window(after, (FIRST_WINDOW + self._limit) * self._limit // len(found))
            found += entries
        if after and len(found) <= self._limit and (few := self._few_candidates()) is not None:
            found, after = found + self._matching(few, after, None), None
        for size in windows:
            if after and len(found) <= self._limit:
                entries, after = self._window(after, size)
                found += entries
        if len(found) > self._limit:
            return ListPage(found[: self._limit], found[self._limit - 1].cursor)
        return ListPage(found, f"{after[0]}:{after[1]}" if after else "")

    def _window(self, after: Place | None, size: int) -> tuple[list[ListEntry], Place | None]:
        """Return the matches among the next tasks, and the position of the last of those tasks; None at the end."""
        share = max(1, size // len(self._ranges))
        ends = []
        for index_range in self._ranges:
            last = (
                self._in_order(sa.select(*self._position_columns(tasks)), index_range, after).offset(share - 1).limit(1)
            )
            ends += [(row[0], row[1]) for row in self._connection.execute(last)]
        end = (min if self._query.oldest_first else max)(ends, default=None)
        found = [
            entry
            for index_range in self._ranges
            for entry in self._matching(self._in_order(sa.select(tasks), index_range, after).limit(share), after, end)
        ]
        return sorted(found, reverse=not self._query.oldest_first), end

    def _few_candidates(self) -> Select | None:
        """Return at most FEW tasks that include all matches, if an index can name them."""
        prefer_indexes(self._connection)
        for ids in _candidates(self._query, self._connection.dialect.name):
            limited = ids.limit(FEW).subquery()
            if (self._connection.scalar(sa.select(sa.func.count()).select_from(limited)) or 0) < FEW:
                return sa.select(tasks).where(tasks.c.id.in_(sa.select(limited))).limit(FEW)
        few = self._also.few(self._connection) if self._also else None
        return None if few is None else sa.select(tasks).where(tasks.c.id.in_(few)).limit(FEW)

    def _matching(self, candidates: Select, after: Place | None, end: Place | None) -> list[ListEntry]:
        rows = candidates.subquery()
        select = sa.select(
            *(column.label(None) for column in self._position_columns(rows)), rows.c.created_ms, rows.c.status
        )
        select = select.where(*filters.conditions(self._query, rows))
        if self._also:
            select = select.where(self._also.condition(rows))
        if after:
            select = select.where(self._is_after(rows, after))
        if end:
            select = select.where(~self._is_after(rows, end))
        select = select.order_by(*self._order(rows)).limit(self._limit + 1)
        return [ListEntry._make(row) for row in self._connection.execute(select)]

    def _in_order(self, select: Select, within: Sequence[Condition], after: Place | None) -> Select:
        first, last = filters.bounds(self._query)
        score, rising = filters.score(self._query), self._query.oldest_first
        start, stop = (score >= first, score <= last) if rising else (score <= last, score >= first)
        # Only one condition for the start: given two, SQLite may begin at the one that is further away.
        if after and (after[0] >= first if rising else after[0] <= last):
            start = self._is_after(tasks, after)
        return select.where(*within, start, stop).order_by(*self._order(tasks))

    def _position_columns(self, table: sa.FromClause) -> tuple[sa.ColumnElement[Any], ...]:
        return filters.score(self._query, table), table.c.task_id

    def _order(self, table: sa.FromClause) -> list[sa.ColumnElement[Any]]:
        return [column if self._query.oldest_first else column.desc() for column in self._position_columns(table)]

    def _is_after(self, table: sa.FromClause, position: Place) -> Condition:
        own = sa.tuple_(*self._position_columns(table))
        return own > position if self._query.oldest_first else own < position


def _ranges(query: Query) -> list[list[Condition]]:
    """Return ranges of one index that together have all matches, each in the order of the list."""
    statuses = [[tasks.c.status == str(status)] for status in dict.fromkeys(query.statuses)] or [[]]
    if scope := scope_of(query):
        # In any other index, a window could end at a foreign task, which the cursor would name.
        return [[own, *status] for own in projects.ranges(scope, tasks) for status in statuses]
    if 0 < len(query.jobs) * len(statuses) <= MAX_RANGES:
        return [[tasks.c.job == job, *status] for job in query.jobs for status in statuses]
    if 0 < len(query.agents) * len(statuses) <= MAX_RANGES:
        return [[tasks.c.agent == agent, *status] for agent in dict.fromkeys(query.agents) for status in statuses]
    return statuses


def _candidates(query: Query, dialect: str) -> Iterator[Select]:
    """Yield, for each filter with an index, the ids of the tasks that it allows."""
    ids = sa.select(tasks.c.id)
    for tag in wanted_tags(query):
        yield sa.select(task_tags.c.task).where(task_tags.c.tag == tag)
    if (containing := _containing(dialect, query.search)) is not None:
        yield containing
    if names_function(query):
        if (containing := _containing(dialect, query.name)) is not None:
            yield containing
    elif query.name:
        yield ids.where(filters.begins_with(tasks.c.name, query.name))
    for column, values in ((tasks.c.job, query.jobs), (tasks.c.agent, query.agents), (tasks.c.type, query.types)):
        if values:
            yield ids.where(column.in_(values))


def _containing(dialect: str, part: str) -> sa.Select[int] | None:
    """Return the ids of the tasks whose `folded` may contain the text; None if it is too short for the index."""
    text = safe_text(part.casefold())
    trigrams = list(dict.fromkeys(text[at : at + 3] for at in range(len(text) - 2)))
    if not trigrams:
        return None
    # From the end, where the ids of a schedule's runs differ.
    trigrams = trigrams[:: -((len(trigrams) - 1) // MAX_TRIGRAMS + 1)]
    if dialect == "sqlite":
        index = sa.table("task_names", sa.column("rowid", sa.Integer), sa.column("task_names"))
        words = " ".join('"{}"'.format(trigram.replace('"', '""')) for trigram in trigrams)
        return sa.select(index.c.rowid).where(index.c.task_names.op("MATCH")(words))
    wanted = sa.literal(trigrams, sa.ARRAY(sa.Text))
    return sa.select(tasks.c.id).where(sa.func.dts_name_trigrams(tasks.c.folded).op("@>")(wanted))

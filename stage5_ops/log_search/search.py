"""Internal. One search in output: through the logs in Redis, and through the archive's index."""

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from common.clock import Clock
from common.domain.errors import InvalidTask
from common.domain.output import as_bytes
from common.domain.phrases import phrase
from common.domain.query import Query
from common.domain.responses import Page
from common.domain.status import Status
from common.domain.task import Task
from common.store.search import matches_query
from common.store.tasks import TaskStore
from common.transports.redis.client import redis_errors
from stage5_ops.archive.handle import archive_of
from stage5_ops.archive.reading.source import ArchiveSource
from stage5_ops.archive.reading.tasks import TaskReads
from stage5_ops.archive.sql.records import TaskKey, stamp_ms
from stage5_ops.archive.sql.search.excerpts import excerpt_of
from stage5_ops.archive.sql.search.search_text import MatchingLine, matching_line
from stage5_ops.log_search.results import Match, MatchPage
from stage5_ops.runners.operations import StoreRuns

if TYPE_CHECKING:
    from stage5_ops.archive.sql.database import ArchiveDatabase
    from stage5_ops.archive.sql.search.text_search import TextSearch

SECONDS = 1.0
"""For how long one request searches. Pages of the console wait 1.5 s for their calls."""
AT_ONCE = 50
"""How many tasks in Redis are read before the time is checked again."""
LIVE, ARCHIVE = "live", "archive"
"""The two parts of a search. A cursor begins with the one in which it continues."""


class OutputSearch:
    """One request. With `patterns`, only the runs of these jobs are searched. Raises Unavailable."""

    def __init__(self, store: TaskStore, clock: Clock, text: str, query: Query, patterns: Sequence[str] | None) -> None:
        self._store, self._clock, self._text, self._query, self._patterns = store, clock, text, query, patterns
        self._source = store.source if isinstance(store, TaskReads) else ArchiveSource(store)
        self._archive = bool(archive_of(store) or self._source.border())
        """Whether the store has an archive. If this process lacks its settings, the source says so."""
        self._deadline = clock.monotonic() + SECONDS
        self._search: TextSearch | None = None
        unfinished = tuple(one for one in query.statuses or [Status.RUNNING] if not Status(one).final)
        self._live = replace(query, statuses=unfinished) if self._archive else query
        """Selects the tasks whose logs are read from Redis."""

    def page(self, limit: int, cursor: str) -> MatchPage:
        """Return up to `limit` matches from `cursor` on. Raises InvalidTask if the cursor is invalid."""
        parts = self._parts()
        first, colon, position = cursor.partition(":")
        if cursor and not (colon and first in parts):
            raise InvalidTask(phrase("filter.cursor", "not a cursor of this search: {}", repr(cursor[:100])))
        matches: list[Match] = []
        for number, name in enumerate(list(parts)[list(parts).index(first) if cursor else 0 :]):
            # The first step in the archive is its longest, because it may ask the index.
            if len(matches) == limit or (number and self._left() < SECONDS / 2):
                return MatchPage(matches, f"{name}:", timed_out=len(matches) < limit)
            while True:
                found, position = parts[name](limit - len(matches), position)
                # A task can end, and be archived, between the two parts.
                seen = {one.task.task_id for one in matches}
                matches += [one for one in found if one.task.task_id not in seen]
                if not position:
                    break
                if len(matches) == limit or self._left() <= 0:
                    return MatchPage(matches, f"{name}:{position}", timed_out=len(matches) < limit)
        return MatchPage(matches)

    def _parts(self) -> dict[str, Callable[[int, str], tuple[list[Match], str]]]:
        """Return the parts in their order. Each returns some matches, and where it continues or ''."""
        query, parts = self._query, dict[str, Callable[[int, str], tuple[list[Match], str]]]()
        if not self._archive or self._live.statuses:
            parts[LIVE] = self._in_redis
        if self._archive and (not query.statuses or any(Status(one).final for one in query.statuses)):
            parts[ARCHIVE] = self._in_archive
        return dict(reversed(parts.items())) if query.oldest_first else parts

    def _in_redis(self, limit: int, cursor: str) -> tuple[list[Match], str]:
        page = self._find(min(limit, AT_ONCE), cursor)
        return [match for task in page.tasks if (match := self._match(task))], page.next_cursor

    def _find(self, limit: int, cursor: str) -> Page:
        if self._patterns is None:
            return self._store.find(self._live, limit, cursor)
        return StoreRuns(self._store).find_runs(self._live, self._patterns, limit, cursor)

    def _match(self, task: Task) -> Match | None:
        for attempt in range(task.attempt, 0, -1):
            size, read = self._log(task.task_id, attempt)
            text = excerpt_of(size, read, task.spec.output_encoding).text
            if found := matching_line(self._text, text, attempt):
                return Match(task, found)
        return None

    def _log(self, task_id: str, attempt: int) -> tuple[int, Callable[[int, int], bytes]]:
        """Return the length of a log, and a function that reads a part of it."""
        key = self._store.keys.log(task_id, attempt)
        with redis_errors():
            size = self._store.redis.strlen(key)
        if size or not self._archive:
            return size, partial(self._read, key)
        # An earlier attempt of a task that was retried may be only in the archive.
        end = self._store.read_log(task_id, attempt, -4, 4).next_offset
        return end, lambda offset, length: self._store.read_log(task_id, attempt, offset, length).data

    def _read(self, key: str, offset: int, length: int) -> bytes:
        with redis_errors():
            return as_bytes(str(self._store.redis.getrange(key, offset, offset + length - 1)))

    def _in_archive(self, limit: int, cursor: str) -> tuple[list[Match], str]:
        def step(database: "ArchiveDatabase") -> tuple[list[tuple[TaskKey, MatchingLine]], str]:
            # Only task-managers load SQLAlchemy.
            from stage5_ops.archive.sql.search.text_search import TextSearch

            self._search = self._search or TextSearch(database, self._text, self._query, self._patterns)
            return self._search.step(limit, cursor)

        hits, following = self._source.ask(step)
        tasks = self._store.each([key.task_id for key, _ in hits])
        return [
            Match(task, found)
            for (key, found), task in zip(hits, tasks, strict=True)
            if isinstance(task, Task) and self._is_current(task, key.created_ms)
        ], following

    def _is_current(self, task: Task, created_ms: int) -> bool:
        """Return whether to list an archived task. It may have been retried since, or its id used again."""
        same = stamp_ms(task.created_at) == created_ms
        return same and task.status not in self._live.statuses and matches_query(self._query, task)

    def _left(self) -> float:
        return self._deadline - self._clock.monotonic()

"""One search in output: its parts, their order, and its time limit."""

from collections.abc import Callable
from dataclasses import replace
from functools import partial

from common.clock import Clock
from common.domain.errors import InvalidTask
from common.domain.status import Status
from common.domain.task import Task
from common.features.queries.search import matches_query
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from common.text.timestamps import to_ms_or_zero
from stage5_ops.history.archive.handle import source_of
from stage5_ops.history.archive.reading.source import ArchiveSource
from stage5_ops.history.archive.sql.search.search_text import SearchRequest
from stage5_ops.history.log_search.archived import ArchiveSearch
from stage5_ops.history.log_search.live import LiveSearch
from stage5_ops.history.log_search.results import Match, MatchPage

SECONDS = 1.0
"""For how long one request searches. Pages of the console wait 1.5 s for their calls."""
LIVE, UNARCHIVED, ARCHIVE, WAITING = "live", "unarchived", "archive", "waiting"
"""The parts of a search. A cursor begins with the one in which it continues."""
_WAITING = tuple(status for status in Status if not status.final and status != Status.RUNNING)

Step = Callable[[int, str], tuple[list[Match], str]]
"""Takes a limit and a position. Returns some matches, and where it continues or ''."""


class OutputSearch:
    """One request. Raises Unavailable."""

    def __init__(self, store: TaskStore, clock: Clock, request: SearchRequest) -> None:
        self._store, self._clock, self._query = store, clock, request.query
        source = source_of(store) or ArchiveSource(store, None)
        self._has_archive = bool(source.archive or source.border())
        """If this process lacks the archive's settings, the source says so."""
        self._deadline = clock.monotonic() + SECONDS
        self._live = LiveSearch(store, request, self._left)
        self._archived = ArchiveSearch(source, request, self._left)

    def page(self, limit: int, cursor: str) -> MatchPage:
        """Return up to `limit` matches from `cursor` on. Raises InvalidTask if the cursor is invalid."""
        page = self._page(limit, cursor)
        return replace(page, unreadable=sorted(self._live.unreadable | self._archived.unreadable))

    def _page(self, limit: int, cursor: str) -> MatchPage:
        parts = self._parts()
        first, colon, position = cursor.partition(":")
        if cursor and not (colon and first in parts):
            raise InvalidTask(phrase("filter.cursor", "not a cursor of this search: {}", repr(cursor[:100])))
        matches: list[Match] = []
        for number, name in enumerate(list(parts)[list(parts).index(first) if cursor else 0 :]):
            # The first step in the archive is its longest, because it may ask the index.
            if len(matches) == limit or (number and name == ARCHIVE and self._left() < SECONDS / 2):
                return MatchPage(matches, f"{name}:", timed_out=len(matches) < limit)
            while True:
                found, position = parts[name](limit - len(matches), position)
                # A task can end, and be archived, between two parts.
                seen = {match.task.task_id for match in matches}
                matches += [match for match in found if match.task.task_id not in seen]
                if not position:
                    break
                if len(matches) == limit or self._left() <= 0:
                    return MatchPage(matches, f"{name}:{position}", timed_out=len(matches) < limit)
        return MatchPage(matches)

    def _parts(self) -> dict[str, Step]:
        """Return the parts in their order."""
        query, parts = self._query, dict[str, Step]()
        if not self._has_archive:
            return {LIVE: partial(self._live.listed, query)}
        if unfinished := tuple(status for status in query.statuses or [Status.RUNNING] if not Status(status).final):
            parts[LIVE] = partial(self._live.listed, replace(query, statuses=unfinished))
        if not query.statuses or any(Status(status).final for status in query.statuses):
            parts |= {UNARCHIVED: self._live.unarchived, ARCHIVE: self._in_archive}
        if query.oldest_first:
            parts = dict(reversed(parts.items()))
        if not query.statuses:
            # These come last, because a long queue has few tasks with an earlier attempt.
            parts[WAITING] = partial(self._live.listed, replace(query, statuses=_WAITING))
        return parts

    def _in_archive(self, limit: int, cursor: str) -> tuple[list[Match], str]:
        hits, following = self._archived.step(limit, cursor)
        tasks = self._store.get_many_or_errors([key.task_id for key, _ in hits])
        return [
            Match(task, found)
            for (key, found), task in zip(hits, tasks, strict=True)
            if isinstance(task, Task) and self._is_current(task, key.created_ms)
        ], following

    def _is_current(self, task: Task, created_ms: int) -> bool:
        """Return whether to list an archived task. It may have been retried since, or its id used again."""
        same = to_ms_or_zero(task.created_at) == created_ms
        return same and task.status.final and matches_query(self._query, task)

    def _left(self) -> float:
        return self._deadline - self._clock.monotonic()

"""The part of a search that reads archived logs."""

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING

from stage5_ops.history.archive.objects import DamagedObject, MissingObject
from stage5_ops.history.archive.reading.source import ArchiveSource, ArchiveUnavailable
from stage5_ops.history.archive.sql.records import TaskKey
from stage5_ops.history.archive.sql.search.search_text import MatchingLine, SearchRequest, matching_line
from stage5_ops.history.archive.sql.search.whole_logs import Candidate, CandidateLog, search_log

if TYPE_CHECKING:
    from stage5_ops.history.archive.sql.database import ArchiveDatabase
    from stage5_ops.history.archive.sql.text_search import TextSearch


def is_lost_log(error: Exception) -> bool:
    """Return whether the error is about one missing or damaged log, and not about the whole archive."""
    return isinstance(error, DamagedObject) or isinstance(error.__cause__, MissingObject | DamagedObject)


class ArchiveSearch:
    """For one request. Raises Unavailable."""

    def __init__(self, source: ArchiveSource, request: SearchRequest, seconds_left: Callable[[], float]) -> None:
        self._source, self._request, self._seconds_left = source, request, seconds_left
        self._search: TextSearch | None = None
        self.unreadable: set[str] = set()
        """The ids of the tasks with a missing or damaged log."""

    def step(self, limit: int, cursor: str) -> tuple[list[tuple[TaskKey, MatchingLine]], str]:
        """Return up to `limit` matches after `cursor`, and where to continue or ''. Raises InvalidTask."""
        candidates, following = self._source.ask(partial(self._candidates, limit, cursor))
        found = []
        for candidate in candidates:
            if line := next(filter(None, (self._match(candidate, log) for log in candidate.logs)), None):
                found.append((candidate.entry.key, line))
            if candidate is not candidates[-1] and (len(found) == limit or self._seconds_left() <= 0):
                return found, candidate.entry.cursor
        return found, following

    def _candidates(self, limit: int, cursor: str, database: ArchiveDatabase) -> tuple[list[Candidate], str]:
        # Only task-managers load SQLAlchemy.
        from stage5_ops.history.archive.sql.text_search import TextSearch

        self._search = self._search or TextSearch(database, self._request)
        return self._search.candidates(limit, cursor)

    def _match(self, candidate: Candidate, log: CandidateLog) -> MatchingLine | None:
        if log.whole:
            read = partial(self._source.output, log.whole)
            try:
                return search_log(self._request.text, log.whole.size, read, candidate.encoding, log.attempt)
            except (DamagedObject, ArchiveUnavailable) as error:
                if not is_lost_log(error):
                    raise
                self.unreadable.add(candidate.entry.task_id)
        return matching_line(self._request.text, log.excerpt, log.attempt)

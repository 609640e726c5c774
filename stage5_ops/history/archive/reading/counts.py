"""Counts tasks and recent failures across Redis and the archive."""

from dataclasses import replace

from common.domain.query import Query
from common.domain.status import Status
from common.features.queries.search import COUNTED
from common.features.stage5.teams.indexes import scope_of, with_scope
from stage5_ops.history.archive.reading.lists import archived_part
from stage5_ops.history.archive.reading.source import ArchiveSource, ArchiveUnavailable
from stage5_ops.history.archive.store.live import LiveStore
from stage5_ops.history.archive.store.progress import ProgressStore

TRIES = 3
"""How often to count, if tasks leave Redis meanwhile."""


class TaskCounts:
    """None of these methods fails while the archive is unavailable."""

    def __init__(self, live: LiveStore, source: ArchiveSource) -> None:
        self._live = live
        self._source = source
        self._progress = ProgressStore(live.redis, live.keys)

    def count(self, query: Query) -> tuple[int, bool]:
        """While the archive is down, the tasks in Redis are counted, and the answer says that there may be more."""
        scope = scope_of(query)
        if replace(query, statuses=(), oldest_first=False) == with_scope(Query(), scope):
            return sum(
                count
                for status, count in self._live.total_counts(scope).items()
                if status in (query.statuses or Status)
            ), True
        for _ in range(TRIES):
            before = self._progress.left_counts()
            (live, exact), border = self._live.count(query), self._source.border()
            # The archive also has rows of tasks that are still in Redis, or there again.
            staying = self._live.created_until(border, COUNTED + 1, scope) if archived_part(query, border) else []
            if self._progress.left_counts() == before:
                break
        older = archived_part(query, border)
        if older is None:
            return live, exact
        try:
            archived, all_counted = self._source.ask(lambda database: database.count(older, staying[:COUNTED]))
        except ArchiveUnavailable:
            return live, False
        if len(staying) > COUNTED:
            return max(live, archived), False
        return live + archived, exact and all_counted

"""Lists tasks across Redis and the archive. Both sort by the same (time, id), so one cursor serves both."""

import math
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple, Protocol, runtime_checkable

from common.domain.query import Query
from common.domain.responses import Page
from common.domain.status import Status
from common.domain.task import Task
from common.features.queries.search import IndexEntry, TaskFinder, entry_of, matches_query
from common.store.base import Hash, decode_valid_tasks
from stage5_ops.history.archive.reading.source import ArchiveSource, ArchiveUnavailable, key_of
from stage5_ops.history.archive.reading.tasks import TaskReads, shortened
from stage5_ops.history.archive.sql.records import ListEntry, ListPage, TaskKey
from stage5_ops.history.archive.store.live import LiveStore
from stage5_ops.history.archive.store.tasks import MarkedTask

ROUNDS = 10
"""How often a page is filled up again, if it had rows that are out of date."""


@runtime_checkable
class FindsRuns(Protocol):
    """A TaskFinder that finds the tasks in the runs of some jobs, sorted by their creation."""

    job_ids: Sequence[str]


class _Part(NamedTuple):
    """A part of a list: each position with its row, if the archive has listed one."""

    entries: Mapping[IndexEntry, ListEntry | None]
    next_cursor: str


class TaskLists:
    """While the archive is unavailable, a page ends where Redis alone can't be sure, and the next one is an error."""

    def __init__(self, live: LiveStore, source: ArchiveSource, tasks: TaskReads) -> None:
        self._live, self._source, self._tasks = live, source, tasks

    def find(self, query: Query, limit: int, cursor: str = "", finder: TaskFinder | None = None) -> Page:
        finder, tasks = finder or self._live.finder, list[Task]()
        by_status = bool(query.statuses) and not isinstance(finder, FindsRuns)
        for _ in range(ROUNDS):
            try:
                part = self._part(query, limit - len(tasks), cursor, finder)
                hashes = self._tasks.with_results(self._hashes_of(part, by_status=by_status), or_mark=True)
            except ArchiveUnavailable:
                if not tasks:
                    raise
                break
            found = [task for task in decode_valid_tasks(hashes) if matches_query(query, task)]
            tasks, cursor = tasks + found, part.next_cursor
            if not cursor or len(found) == len(part.entries):
                break
        return Page(tasks, cursor)

    def _part(self, query: Query, limit: int, cursor: str, finder: TaskFinder) -> _Part:
        """Return up to `limit` positions from both Redis and the archive."""
        live, rising = finder.find(query, limit, cursor), query.oldest_first
        entries: dict[IndexEntry, ListEntry | None] = dict.fromkeys(live.entries)
        border = self._source.border()
        older = archived_part(query, border, cursor, live.next_cursor)
        if older is None:
            return _Part(entries, live.next_cursor)
        try:
            page = self._archived_page(older, limit, cursor, finder)
        except ArchiveUnavailable:
            sure = [] if rising else [at for at in entries if at.score > border]
            if not sure:
                raise
            return _Part(dict.fromkeys(sure), str(sure[-1]))
        entries |= {IndexEntry(row.score, row.task_id): row for row in page.entries}
        found = sorted(entries, reverse=not rising)
        # Each source has answered only up to its own cursor.
        end = (min if rising else max)(map(entry_of, filter(None, (live.next_cursor, page.next_cursor))), default=None)
        found = [at for at in found if end is None or (at <= end if rising else at >= end)]
        end = found[limit - 1] if len(found) > limit else end
        return _Part({at: entries[at] for at in found[:limit]}, str(end or ""))

    def _archived_page(self, query: Query, limit: int, cursor: str, finder: TaskFinder) -> ListPage:
        if isinstance(finder, FindsRuns):
            return self._source.ask(lambda database: database.find_in_runs(finder.job_ids, query, limit, cursor))
        return self._source.ask(lambda database: database.find(query, limit, cursor))

    def _hashes_of(self, part: _Part, *, by_status: bool) -> list[Hash]:
        """Return the hash for each position. Redis wins if it has the same task; its id alone may have recurred."""
        ids = [at.task_id for at in part.entries]
        in_redis = dict(zip(part.entries, self._live.listed(ids) if ids else (), strict=True))
        found: dict[IndexEntry, Hash] = {}
        archived: dict[IndexEntry, TaskKey] = {}
        just_left: dict[IndexEntry, MarkedTask] = {}
        for at, row in part.entries.items():
            fields = in_redis[at]
            if isinstance(fields, Exception):
                found[at] = fields
                continue
            task = MarkedTask(fields)
            if row and (task.has_left or key_of(at.task_id, task) != row.key):
                archived[at] = row.key
            elif task.has_left:
                just_left[at] = task
            else:
                found[at] = fields
        if by_status:
            places = {row: at for at, row in part.entries.items() if row and at in found}
            for row, still_in_redis in self._live.outdated(list(places)).items():
                del found[places[row]]
                if not still_in_redis:
                    # It has left just now, and its row may have been written again. So read that again.
                    archived[places[row]] = row.key
        found |= self._archived_hashes(archived, just_left, by_status=by_status)
        return [found[at] for at in part.entries if at in found]

    def _archived_hashes(
        self, keys: Mapping[IndexEntry, TaskKey], stubs: Mapping[IndexEntry, MarkedTask], *, by_status: bool
    ) -> dict[IndexEntry, Hash]:
        """Return the hashes of the rows that still have these positions."""
        by_key = self._source.tasks(list(keys.values()))
        by_id = self._tasks.rows({at.task_id: stub for at, stub in stubs.items()})
        rows = {at: by_key.get(key) for at, key in keys.items()} | {at: by_id.get(at.task_id) for at in stubs}
        return {
            at: shortened(task.fields)
            for at, task in rows.items()
            if task and (task.ended_ms if by_status else task.created_ms) == at.score
        }


def archived_part(query: Query, border: float, start: str = "", end: str = "") -> Query | None:
    """Narrow a query to what only the archive may have between two cursors. Returns None if that is nothing."""
    statuses = tuple(status for status in query.statuses if Status(status).final)
    low, high = (start, end) if query.oldest_first else (end, start)
    since = max(-math.inf if query.since is None else query.since * 1000, entry_of(low).score if low else -math.inf)
    until = min(math.inf if query.until is None else query.until * 1000, entry_of(high).score if high else math.inf)
    until = min(until, border)
    # Times are rounded to ms later.
    if not border or since > until + 1 or (query.statuses and not statuses):
        return None
    first, last = (None if math.isinf(ms) else ms / 1000 for ms in (since, until))
    return replace(query, statuses=statuses, since=first, until=last)

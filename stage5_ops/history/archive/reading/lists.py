"""Internal. Lists tasks across Redis and the archive. Both sort by the same (time, id), so one cursor serves both."""

import math
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple, Protocol, runtime_checkable

from common.domain.query import Query
from common.domain.responses import Page
from common.domain.status import Status
from common.domain.task import Task
from common.store.reading import Hash, decode_valid_tasks
from common.store.search import IndexEntry, TaskFinder, entry_of, matches_query
from common.transports.redis.client import redis_errors
from stage5_ops.history.archive.reading.source import ArchiveUnavailable, key_of
from stage5_ops.history.archive.reading.tasks import TaskReads, has_left, shortened
from stage5_ops.history.archive.sql.records import ListEntry, ListPage, TaskKey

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


class TaskLists(TaskReads):
    """While the archive is away, a page ends where Redis alone can't be sure, and the next one is an error."""

    def find(self, query: Query, limit: int = 50, cursor: str = "", finder: TaskFinder | None = None) -> Page:
        finder, tasks = finder or self._finder, list[Task]()
        by_status = bool(query.statuses) and not isinstance(finder, FindsRuns)
        for _ in range(ROUNDS):
            try:
                part = self._part(query, limit - len(tasks), cursor, finder)
                hashes = self._with_results(self._hashes_of(part, by_status=by_status), or_mark=True)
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
        """Return up to `limit` positions from both places."""
        live, rising = finder.find(query, limit, cursor), query.oldest_first
        entries: dict[IndexEntry, ListEntry | None] = dict.fromkeys(live.entries)
        border = self.source.border()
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
        # Each place has answered only up to its own cursor.
        end = (min if rising else max)(map(entry_of, filter(None, (live.next_cursor, page.next_cursor))), default=None)
        found = [at for at in found if end is None or (at <= end if rising else at >= end)]
        end = found[limit - 1] if len(found) > limit else end
        return _Part({at: entries[at] for at in found[:limit]}, str(end or ""))

    def _archived_page(self, query: Query, limit: int, cursor: str, finder: TaskFinder) -> ListPage:
        if isinstance(finder, FindsRuns):
            return self.source.ask(lambda database: database.find_in_runs(finder.job_ids, query, limit, cursor))
        return self.source.ask(lambda database: database.find(query, limit, cursor))

    def _hashes_of(self, part: _Part, *, by_status: bool) -> list[Hash]:
        """Return the hash for each position. Redis wins if it has the same task; its id alone may have recurred."""
        ids = [at.task_id for at in part.entries]
        in_redis = dict(zip(part.entries, self._listed(ids) if ids else (), strict=True))
        found: dict[IndexEntry, Hash] = {}
        archived: dict[IndexEntry, TaskKey] = {}
        just_left: dict[IndexEntry, Mapping[str, str]] = {}
        for at, row in part.entries.items():
            fields = in_redis[at]
            if isinstance(fields, Exception):
                found[at] = fields
            elif row and (has_left(fields) or key_of(at.task_id, fields) != row.key):
                archived[at] = row.key
            elif has_left(fields):
                just_left[at] = fields
            else:
                found[at] = fields
        if by_status:
            rows = {at: row for at, row in part.entries.items() if row and at in found}
            for at, still_in_redis in self._outdated(rows).items():
                del found[at]
                if not still_in_redis:
                    # It has left just now, and its row may have been written again. So read that again.
                    archived[at] = rows[at].key
        found |= self._archived_hashes(archived, just_left, by_status=by_status)
        return [found[at] for at in part.entries if at in found]

    def _archived_hashes(
        self, keys: Mapping[IndexEntry, TaskKey], stubs: Mapping[IndexEntry, Mapping[str, str]], *, by_status: bool
    ) -> dict[IndexEntry, Hash]:
        """Return the hashes of the rows that still have these positions."""
        by_key = self.source.tasks(list(keys.values()))
        by_id = self._rows({at.task_id: stub for at, stub in stubs.items()})
        rows = {at: by_key.get(key) for at, key in keys.items()} | {at: by_id.get(at.task_id) for at in stubs}
        return {
            at: shortened(task.fields)
            for at, task in rows.items()
            if task and (task.ended_ms if by_status else task.created_ms) == at.score
        }

    def _outdated(self, rows: Mapping[IndexEntry, ListEntry]) -> dict[IndexEntry, bool]:
        """Return the positions that Redis does not have, each with whether it has the task, as after a retry."""
        with redis_errors(), self._redis.pipeline(transaction=True) as pipe:
            for row in rows.values():
                pipe.zscore(self.keys.index(Status(row.status)), row.task_id)
                pipe.zscore(self.keys.all, row.task_id)
            scores = pipe.execute()
        places = zip(rows, scores[::2], scores[1::2], strict=True)
        return {at: bool(live) for at, own, live in places if own != at.score}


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

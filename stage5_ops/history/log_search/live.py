"""The parts of a search that read the logs in Redis."""

from collections.abc import Callable
from functools import cached_property

from common.domain.batches import batches
from common.domain.errors import Unready
from common.domain.output import gap_marker, shortest_head
from common.domain.query import Query
from common.domain.responses import Page
from common.domain.status import Status
from common.domain.task import Task
from common.features.queries.search import entry_of, matches_query
from common.features.stage5.teams.indexes import scope_of
from common.store.tasks import TaskStore
from common.text.name_patterns import matches
from common.text.timestamps import to_ms_or_zero
from stage5_ops.base.store.tasks import StoredTask, read_tasks
from stage5_ops.history.archive.sql.search.search_text import MatchingLine, SearchRequest
from stage5_ops.history.archive.sql.search.whole_logs import search_log
from stage5_ops.history.archive.store.backlog import unarchived_tasks
from stage5_ops.history.archive.store.logs import log_bytes, log_size, total_log_size
from stage5_ops.history.log_search.archived import is_lost_log
from stage5_ops.history.log_search.results import Match
from stage5_ops.history.runs.finder import find_in_runs

MAX_TASKS_PER_READ, MAX_BYTES_PER_READ = 50, 8 * 2**20
"""How many tasks, with how much output, are read before the time is checked again."""


class LiveSearch:
    """For one request. Its steps return some matches, and where to continue or ''. Raises Unavailable."""

    def __init__(self, store: TaskStore, request: SearchRequest, seconds_left: Callable[[], float]) -> None:
        self._store, self._request, self._seconds_left = store, request, seconds_left
        self.unreadable: set[str] = set()
        """The ids of the tasks with a missing or damaged log of an earlier attempt."""

    def listed(self, query: Query, limit: int, cursor: str) -> tuple[list[Match], str]:
        """Search the next tasks that match the query."""
        page = self._find(query, min(limit, MAX_TASKS_PER_READ), cursor)
        while len(page.tasks) > 1 and total_log_size(self._store, page.tasks) > MAX_BYTES_PER_READ:
            page = self._find(query, len(page.tasks) // 2, cursor)
        return [match for task in page.tasks if (match := self._match(task))], page.next_cursor

    def unarchived(self, limit: int, cursor: str) -> tuple[list[Match], str]:
        """Search the next ended tasks that wait to be archived."""
        entries, found = self._backlog, list[Match]()
        if cursor:
            after = entry_of(cursor)
            entries = [at for at in entries if (at > after if self._request.query.oldest_first else at < after)]
        for batch in batches(entries, MAX_TASKS_PER_READ):
            for entry, task in zip(
                batch, self._store.get_many_or_errors([task_id for _, task_id in batch]), strict=True
            ):
                if isinstance(task, Task) and self._is_selected(task) and (match := self._match(task)):
                    found.append(match)
                if entry != entries[-1] and (len(found) == limit or self._seconds_left() <= 0):
                    return found, f"{entry[0]}:{entry[1]}"
        return found, ""

    @cached_property
    def _backlog(self) -> list[tuple[int, str]]:
        scores, patterns = unarchived_tasks(self._store.redis, self._store.keys), self._request.patterns
        ids = list(scores)
        if scope := scope_of(self._request.query):
            origins = read_tasks(self._store, ids, StoredTask.created_at, StoredTask.project_text, strict=False)
            ids = [task_id for task_id, origin in zip(ids, origins, strict=True) if scope.has(origin)]
        if patterns is not None:
            # Not even a cursor may name a task of another job.
            tasks = [
                task for batch in batches(ids, MAX_TASKS_PER_READ) for task in self._store.get_many_or_errors(batch)
            ]
            jobs = {task.task_id: task.job.job_id for task in tasks if isinstance(task, Task) and task.job}
            ids = [task_id for task_id, job in jobs.items() if matches(patterns, job)]
        return sorted(((int(scores[id_]), id_) for id_ in ids), reverse=not self._request.query.oldest_first)

    def _is_selected(self, task: Task) -> bool:
        query = self._request.query
        at = to_ms_or_zero(task.finished_at if query.statuses else task.created_at) / 1000
        in_range = (query.since is None or query.since <= at) and (query.until is None or at <= query.until)
        return task.status.final and in_range and matches_query(query, task)

    def _find(self, query: Query, limit: int, cursor: str) -> Page:
        if self._request.patterns is None:
            return self._store.find(query, limit, cursor)
        return find_in_runs(self._store, query, self._request.patterns, limit, cursor)

    def _match(self, task: Task) -> Match | None:
        for attempt in range(task.attempt, 0, -1):
            try:
                if found := self._search(task, attempt):
                    return Match(task, found)
            except Unready as error:
                if not is_lost_log(error):
                    raise
                self.unreadable.add(task.task_id)
        return None

    def _search(self, task: Task, attempt: int) -> MatchingLine | None:
        size = log_size(self._store, task.task_id, attempt)
        # An earlier attempt of a task that was retried may be only in the archive.
        size = size or self._store.read_log(task.task_id, attempt, -4, 4).next_offset
        tail = self._live_tail(task, size) if attempt == task.attempt else b""

        def read(start: int, end: int) -> bytes:
            stored = self._read(task.task_id, attempt, start, min(end, size)) if start < size else b""
            return stored + tail[max(0, start - size) : max(0, end - size)]

        return search_log(self._request.text, size + len(tail), read, task.spec.output_encoding, attempt)

    def _live_tail(self, task: Task, stored: int) -> bytes:
        """Return the newest output of a running task, which follows the `stored` bytes of its log."""
        if task.status != Status.RUNNING or stored < shortest_head(task.spec.output_limit):
            return b""
        page = self._store.read_tail(task.task_id, task.attempt, stored, task.spec.output_limit)
        return gap_marker(stored, page.offset, page.encoding) + page.data

    def _read(self, task_id: str, attempt: int, start: int, end: int) -> bytes:
        data = log_bytes(self._store, task_id, attempt, start, end)
        # A page of a log ends before a character that does not fit, so ask for a little more.
        return data or self._store.read_log(task_id, attempt, start, end - start + 4).data[: end - start]

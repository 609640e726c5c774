"""TaskReader: finds and counts tasks, and reads their logs."""

import time
from collections.abc import Sequence
from typing import Any, NamedTuple

from redis import Redis
from redis.exceptions import ResponseError

from common.domain.errors import CorruptTask
from common.domain.query import Query
from common.domain.responses import LogPage, Page
from common.domain.status import Status
from common.domain.task import Task
from common.features.outputs.attempt_logs import LogReader
from common.features.queries.agents import scored_members
from common.features.queries.search import TaskFinder, matches_query
from common.features.queries.waiting import WaitingReader, seconds_or_never
from common.features.stage5.teams.indexes import Projects, RunScope, with_scope
from common.features.stage5.teams.projects import DEFAULT_PROJECT
from common.features.stage5.teams.store import read_projects
from common.redis_client.connect import redis_errors
from common.store.base import decode_valid_tasks
from common.store.keys import Keys


class Progress(NamedTuple):
    """The fields of a task that show whether it has changed. What a task reports itself is a TaskProgress."""

    status: Status
    updated_at: str
    attempt: int


class TaskReader(WaitingReader):
    """All that can be read about tasks and agents. Thread-safe; raises Unavailable and CorruptTask."""

    def __init__(self, redis: Redis, keys: Keys | None = None) -> None:
        super().__init__(redis, keys)
        self._finder = TaskFinder(redis, self.keys)
        self._log_reader = LogReader(redis, self.keys)

    def find(self, query: Query, limit: int = 50, cursor: str = "", finder: TaskFinder | None = None) -> Page:
        """Return up to `limit` tasks that match the query, in its order.

        `cursor` is the `next_cursor` of the previous page. No task is missed if others are added or deleted between
        pages. A page can have fewer tasks than `limit`, or none, and still be followed by other pages, because each
        call reads a limited number of tasks. Raises InvalidTask if the cursor is invalid.

        Long content, arguments and environments are shortened; `truncated` of each task names these fields. Pass a
        `finder` to search other indexes than the usual ones.
        """
        found = (finder or self._finder).find(query, limit, cursor)
        tasks = self.summaries(found.task_ids)
        return Page([task for task in tasks if matches_query(query, task)], found.next_cursor)

    def summaries(self, task_ids: Sequence[str]) -> list[Task]:
        """Return the given tasks, shortened as by `find`. Missing and invalid tasks are left out."""
        return decode_valid_tasks(self._read_summaries(task_ids)) if task_ids else []

    def returned_texts(self, task_ids: Sequence[str]) -> list[str]:
        """Return at least the beginning of the JSON that each task returned, or ''."""
        return [
            fields.get("returned", "") if isinstance(fields, dict) else "" for fields in self._read_summaries(task_ids)
        ]

    def count(self, query: Query) -> tuple[int, bool]:
        """Return how many tasks match the query, and whether all were counted; see TaskFinder.count."""
        return self._finder.count(query)

    def page(self, status: Status | None = None, limit: int = 50, cursor: str = "") -> Page:
        """Return a page of all tasks, or of those in one status, newest first. Only the last page can be shorter."""
        return self.find(Query((status,) if status else ()), limit, cursor)

    def progress(self, task_ids: Sequence[str]) -> list[Progress | None]:
        """Return the status and attempt of each task; None if it does not exist.

        It does not read the content, so it is cheap enough for polling. Raises CorruptTask.
        """
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            for task_id in task_ids:
                pipe.hmget(self.keys.task(task_id), "status", "updatedAt", "attempt")
            found = pipe.execute()
        return [decode_progress(task_id, *values) for task_id, values in zip(task_ids, found, strict=True)]

    def run_scope(self, projects: Projects) -> RunScope | None:
        """Return what selects the runs of some projects of stage 5. Unknown projects have none."""
        if projects is None:
            return None
        known = read_projects(self._redis, self.keys)
        since = {name: "" if name == DEFAULT_PROJECT else project.since for name, project in known.items()}
        return RunScope({name: since[name] for name in projects if name in since})

    def scoped(self, query: Query, projects: Projects) -> Query:
        """Return a query with which `find` and `count` keep to some projects."""
        return query if projects is None else with_scope(query, self.run_scope(projects))

    def counts(self, projects: Projects = None) -> dict[Status, int]:
        """Return the number of tasks in each status."""
        if scope := self.run_scope(projects):
            return dict(zip(Status, self._by_project.counts(scope.since, self.keys.indexes), strict=True))
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            for status in Status:
                pipe.zcard(self.keys.index(status))
            return dict(zip(Status, pipe.execute(), strict=True))

    def any_in(self, statuses: Sequence[Status]) -> bool:
        """Return whether any task is in one of these statuses."""
        with redis_errors():
            return bool(self._redis.exists(*(self.keys.index(status) for status in statuses)))

    def given_up(self) -> int:
        """Return how many tasks failed because too many agents were lost while running them."""
        with redis_errors():
            return int(self._redis.llen(self.keys.dead))

    def unread(self) -> int:
        """Return how many invalid messages were pushed into the queue by hand."""
        with redis_errors():
            return int(self._redis.llen(self.keys.dead_letters(self.keys.tasks_queue)))

    def server(self) -> dict[str, Any]:
        """Return the server's `version`, its `memory` in bytes, and the seconds that it `took` to answer."""
        begun = time.monotonic()
        try:
            with redis_errors():
                parsed = self._redis.info()
        except ResponseError:
            # INFO may be forbidden, or not supported by an imitation of Redis.
            parsed = {}
        took = round(time.monotonic() - begun, 4)
        return {"version": parsed.get("redis_version"), "memory": parsed.get("used_memory"), "took": took}

    def read_log(self, task_id: str, attempt: int, offset: int = 0, limit: int = 65_536) -> LogPage:
        """Return up to `limit` bytes of the attempt's log from byte `offset` on. No character is split at the end.

        A negative `offset` counts from the current end.
        """
        return self._log_reader.read(task_id, attempt, offset, limit)

    def read_tail(self, task_id: str, attempt: int, position: int, limit: int = 65_536) -> LogPage:
        """Return about `limit` bytes of the attempt's output from this position in all that it has printed.

        If the bytes there are not kept, the page begins at the next line that is. See LogPage.tail.
        """
        return self._log_reader.read_tail(task_id, attempt, position, limit)

    def cancelling(self, limit: int) -> list[Task]:
        """Return up to `limit` running tasks with a request to cancel, oldest request first."""
        with redis_errors():
            ids = self._redis.zrange(self.keys.cancelling, 0, limit - 1)
        found = decode_valid_tasks(self._read_hashes([str(task_id) for task_id in ids])) if ids else []
        return [task for task in found if task.status is Status.RUNNING and task.cancel_requested]

    def overdue(self, margin: float, first: int = 0, limit: int = 200) -> tuple[list[Task], int]:
        """Return RUNNING tasks that exceed their time limit by more than `margin` seconds, and how many were checked.

        One call checks `limit` tasks of the RUNNING index, from rank `first` on.
        """
        with redis_errors():
            now, _ = self._redis.time()
            ids = self._redis.zrange(self.keys.index(Status.RUNNING), first, first + limit - 1)
        found = decode_valid_tasks(self._read_hashes([str(task_id) for task_id in ids]))
        running = [task for task in found if task.status is Status.RUNNING]
        return [task for task in running if overdue_at(task, margin) < now], len(ids)

    def running_since(self, before: float) -> list[tuple[str, float]]:
        """Return the id and start (ms) of each RUNNING task that started before this time, in seconds."""
        with redis_errors():
            found: Any = self._redis.zrangebyscore(self.keys.index(Status.RUNNING), 0, 1000 * before, withscores=True)
        return scored_members(found)

    def in_status_longer_than(self, status: Status, seconds: float, limit: int) -> list[Task]:
        """Return up to `limit` tasks that have had this status for longer than `seconds`, oldest first."""
        with redis_errors():
            now, _ = self._redis.time()
            before = int((now - seconds) * 1000)
            ids = self._redis.zrange(self.keys.index(status), "-inf", before, byscore=True, offset=0, num=limit)
        return [
            task
            for task in decode_valid_tasks(self._read_hashes([str(task_id) for task_id in ids]))
            if task.status is status
        ]

    def in_status(self, status: Status, limit: int) -> list[Task]:
        """Return up to `limit` tasks with this status, oldest first."""
        with redis_errors():
            ids = self._redis.zrange(self.keys.index(status), 0, limit - 1)
        return [
            task
            for task in decode_valid_tasks(self._read_hashes([str(task_id) for task_id in ids]))
            if task.status is status
        ]


def overdue_at(task: Task, margin: float) -> float:
    """Return when a running task exceeds its time limit by `margin` seconds, and nobody waits for it."""
    limit = seconds_or_never(task.started_at) + task.spec.timeout + margin
    return max(limit, seconds_or_never(task.wait_until)) if task.wait_until else limit


def decode_progress(task_id: str, status: str | None, updated: str | None, attempt: str | None) -> Progress | None:
    """Read the fields of a task that `progress` returns. Raises CorruptTask."""
    if status is None and updated is None and attempt is None:
        return None
    try:
        return Progress(Status(status or ""), updated or "", int(attempt or ""))
    except ValueError as error:
        raise CorruptTask(f"task {task_id!r} can't be read back: {error}") from error

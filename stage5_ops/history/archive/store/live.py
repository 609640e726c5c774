"""LiveStore: the side of Redis for the readers in archive/reading."""

import json
import math
from collections.abc import Sequence
from typing import Any

from common.domain.query import Query
from common.domain.status import Status
from common.features.queries.search import IndexEntry, TaskFinder, WorkflowFinder
from common.features.stage5.teams.indexes import RunScope, with_scope
from common.redis_client.connect import redis_errors
from common.store.base import Hash
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from stage5_ops.history.archive.keys import ArchiveKeys
from stage5_ops.history.archive.sql.records import ListEntry, TaskKey
from stage5_ops.history.archive.store.binding import SCRIPTS


class LiveStore(TaskStore):
    """A plain store, which never asks the archive, with the reads that joining both needs. Thread-safe."""

    @property
    def finder(self) -> TaskFinder:
        """The finder that searches all tasks."""
        return self._finder

    def hashes(self, task_ids: Sequence[str]) -> list[Hash]:
        """Return the whole hash of each task or stub."""
        return self._read_hashes(task_ids)

    def listed(self, task_ids: Sequence[str]) -> list[Hash]:
        """Return the hash of each task or stub, shortened for a list."""
        return self._read_summaries(task_ids)

    def without_hash(self, task_ids: Sequence[str]) -> list[str]:
        """Return those of the tasks of which Redis does not even have a stub."""
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            for task_id in task_ids:
                pipe.exists(self.keys.task(task_id))
            return [task_id for task_id, exists in zip(task_ids, pipe.execute(), strict=True) if not exists]

    def has_workflow(self, workflow_id: str) -> bool:
        """Return whether Redis has the workflow or its stub."""
        with redis_errors():
            return bool(self._redis.exists(self.keys.workflow(workflow_id)))

    def has_late_output(self, task_id: str) -> bool:
        """Return whether output waits to be appended to a log of this task in the archive."""
        with redis_errors():
            return bool(self._redis.exists(ArchiveKeys(self.keys).late(task_id)))

    def history_texts(self, task_id: str) -> list[str]:
        """Return the entries of a task's history as they are stored."""
        with redis_errors():
            return list(map(str, self._redis.lrange(self.keys.history(task_id), 0, -1)))

    def total_counts(self, scope: RunScope | None = None) -> dict[Status, int]:
        """Return the number of tasks in each status, including those that are only in the archive."""
        scripts = Scripts(self._redis, self.keys, SCRIPTS, only_read=True)
        script, projects = ("project_counts", list(scope.since)) if scope else ("total_counts", [])
        counts = json.loads(scripts.call(script, "", [], projects))
        return {status: int(counts[status]) for status in Status}

    def created_until(self, time_ms: float, limit: int, scope: RunScope | None) -> list[TaskKey]:
        """Return up to `limit` tasks that were created by this time, oldest first."""
        last = "+inf" if math.isinf(time_ms) else f"{time_ms:.0f}"
        if scope:
            (own,) = self._by_project.slices(scope.since, [self.keys.all_tasks], ("-inf", last), limit, rising=True)
            return [TaskKey(task_id, int(score)) for score, task_id in own]
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            pipe.zrange(self.keys.all_tasks, "-inf", last, byscore=True, withscores=True, offset=0, num=limit)
            (found,) = pipe.execute()
        return [TaskKey(task_id, int(score)) for task_id, score in found]

    def outdated(self, rows: Sequence[ListEntry]) -> dict[ListEntry, bool]:
        """Return the rows whose position the index of their status lacks, each with whether Redis has the task.

        It has the task after a retry.
        """
        with redis_errors(), self._redis.pipeline(transaction=True) as pipe:
            for row in rows:
                pipe.zscore(self.keys.index(Status(row.status)), row.task_id)
                pipe.zscore(self.keys.all_tasks, row.task_id)
            scores = pipe.execute()
        places = zip(rows, scores[::2], scores[1::2], strict=True)
        return {row: bool(live) for row, own, live in places if own != row.score}

    def workflow_positions(self, after: IndexEntry | None, count: int, scope: RunScope | None) -> list[IndexEntry]:
        """Return up to `count` positions in the index of workflows, newest first."""
        finder = WorkflowFinder(self._redis, self.keys)
        return list(finder.find(with_scope(Query(), scope), count, str(after or "")).entries)

    def audit_may_have_left(self, since_ms: int) -> bool:
        """Return whether the archive may have entries of the audit log since then that Redis no longer has."""
        with redis_errors(), self._redis.pipeline(transaction=True) as pipe:
            pipe.exists(ArchiveKeys(self.keys).id)
            pipe.xrange(self.keys.audit, count=1)
            answers: list[Any] = pipe.execute()
        bound, oldest = answers
        return bool(bound) and not (oldest and since_ms > int(oldest[0][0].partition("-")[0]))

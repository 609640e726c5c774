"""Internal. Counts tasks and recent failures across Redis and the archive."""

import math
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace

from common.domain.query import Query
from common.domain.schedules.runs import TAG
from common.domain.status import Status
from common.store.results import FAILURES, FailureGroup
from common.store.search import COUNTED
from common.transports.redis.client import redis_errors
from stage5_ops.history.archive.keys import ArchiveKeys
from stage5_ops.history.archive.reading.lists import TaskLists, archived_part
from stage5_ops.history.archive.reading.source import ArchiveUnavailable
from stage5_ops.history.archive.sql.records import TaskKey

TRIES = 3
"""How often to count, if tasks leave Redis meanwhile."""


class TaskCounts(TaskLists):
    """None of these methods fails while the archive is away."""

    def counts(self) -> dict[Status, int]:
        with redis_errors(), self._redis.pipeline(transaction=True) as pipe:
            pipe.hgetall(ArchiveKeys(self.keys).counts)
            for status in Status:
                pipe.zcard(self.keys.index(status))
            left, *live = pipe.execute()
        return {status: count + max(0, int(left.get(status, 0))) for status, count in zip(Status, live, strict=True)}

    def count(self, query: Query) -> tuple[int, bool]:
        """While the archive is away, the tasks in Redis are counted, and the answer says that there may be more."""
        if replace(query, statuses=(), oldest_first=False) == Query():
            return sum(count for one, count in self.counts().items() if one in (query.statuses or Status)), True
        for _ in range(TRIES):
            before = self._left()
            (live, exact), border = super().count(query), self.source.border()
            # The archive also has rows of tasks that are still in Redis, or there again.
            staying = self._created_until(border) if archived_part(query, border) else []
            if self._left() == before:
                break
        older = archived_part(query, border)
        if older is None:
            return live, exact
        try:
            archived, all_counted = self.source.ask(lambda database: database.count(older, staying[:COUNTED]))
        except ArchiveUnavailable:
            return live, False
        if len(staying) > COUNTED:
            return max(live, archived), False
        return live + archived, exact and all_counted

    def failed_lately(self, within: int = 3600) -> int:
        return self.count(Query((Status.FAILED,), since=int(self.now()) - within))[0]

    def failures(self, since: float) -> tuple[list[FailureGroup], int]:
        found, query = super().failures(since), Query((Status.FAILED,), since=int(since * 1000) / 1000)
        if archived_part(query, self.source.border()):
            with suppress(ArchiveUnavailable):
                groups: dict[tuple[str, str | None], list[str]] = {}
                for task in self.find(query, FAILURES).tasks:
                    groups.setdefault((task.spec.name or task.task_id, task.spec.tags.get(TAG)), []).append(
                        task.task_id
                    )
                return [FailureGroup(*key, task_ids) for key, task_ids in groups.items()], self.count(query)[0]
        return found

    def _left(self) -> Mapping[str, str]:
        with redis_errors():
            return {
                str(status): str(count) for status, count in self._redis.hgetall(ArchiveKeys(self.keys).counts).items()
            }

    def _created_until(self, border: float) -> list[TaskKey]:
        """Return the tasks in Redis that are as old as some that have left it. Most systems have few."""
        last = "+inf" if math.isinf(border) else f"{border:.0f}"
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            pipe.zrange(self.keys.all, "-inf", last, byscore=True, withscores=True, offset=0, num=COUNTED + 1)
            (found,) = pipe.execute()
        return [TaskKey(task_id, int(score)) for task_id, score in found]

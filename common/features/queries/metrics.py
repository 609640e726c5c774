"""MetricsHistory: how many tasks waited, ran and ended in each minute of the last day, for charts."""

import json
from collections.abc import Iterable
from typing import Any

from common.domain.query import Query
from common.domain.status import FINAL, Status
from common.features.queries.overview import Minute
from common.features.queries.writer import TaskWriter
from common.features.stage5.teams.indexes import Projects
from common.features.stage5.teams.projects import DEFAULT_PROJECT
from common.features.stage5.teams.store import read_projects
from common.features.upgrades.versions import PROJECTS
from common.redis_client.connect import redis_errors
from common.store.clock import ClockOperations

MINUTE = 60
RETENTION = 86_400
"""For how many seconds to keep the metrics."""
_NO_TASKS = dict.fromkeys(map(str, Status), 0)


class MetricsHistory(TaskWriter, ClockOperations):
    """Records and reads the metrics of each minute. Thread-safe; raises Unavailable."""

    def record_minute(self) -> None:
        """Store the metrics of the last full minute. Repeated calls, also from other processes, change nothing."""
        with redis_errors():
            seconds, _ = self._redis.time()
            minute = seconds // MINUTE * MINUTE
            known = {int(recorded) for recorded in self._redis.hkeys(self.keys.figures)}
            if minute in known:
                return
            with self._redis.pipeline(transaction=True) as pipe:
                for status in Status:
                    if status in FINAL:
                        pipe.zcount(self.keys.index(status), (minute - MINUTE) * 1000, f"({minute * 1000}")
                    else:
                        pipe.zcard(self.keys.index(status))
                counts = dict(zip(Status, pipe.execute(), strict=True))
            parts = self._record_projects(minute)
            self._redis.hsetnx(self.keys.figures, str(minute), json.dumps(counts))
            # Delete minutes that are too old, and minutes in the future, which a wrong clock has written.
            old = [
                str(recorded) for recorded in known if recorded <= minute - RETENTION or recorded > minute + 10 * MINUTE
            ]
            if old and (len(old) == 1 or self.retention_time()):
                for key in (*parts, self.keys.figures):
                    self._redis.hdel(key, *old)

    def _record_projects(self, minute: int) -> list[str]:
        """Store the part of each project of stage 5, and return the keys of these parts."""
        if not self._redis.sismember(self.keys.used_features, PROJECTS):
            return []
        keys = {name: self.keys.of_project(name, self.keys.figures) for name in read_projects(self._redis, self.keys)}
        for name, key in keys.items():
            total = self._by_project.counts([name], self.keys.indexes)
            new = self._by_project.counts([name], self.keys.indexes, str((minute - MINUTE) * 1000), f"({minute * 1000}")
            counts = {status: (new if status.final else total)[at] for at, status in enumerate(Status)}
            if name == DEFAULT_PROJECT or any(counts.values()):
                self._redis.hsetnx(key, str(minute), json.dumps(counts))
        return list(keys.values())

    def minutes(self, projects: Projects = None) -> list[Minute]:
        """Return the metrics of the last day, oldest first."""
        with redis_errors():
            found = self._redis.hgetall(self.keys.figures)
            parts = {
                name: self._redis.hgetall(self.keys.of_project(name, self.keys.figures)) for name in projects or ()
            }
        if DEFAULT_PROJECT in parts:
            # Before the first project, all tasks were those of `default`.
            parts[DEFAULT_PROJECT] = found | parts[DEFAULT_PROJECT]
        sources = [found] if projects is None else parts.values()
        return [{"at": int(at), **_sum(part[at] for part in sources if at in part)} for at in sorted(found, key=int)]

    def failed_lately(self, within: int = 3600, projects: Projects = None) -> int:
        """Return how many tasks failed in the last `within` seconds, and were not retried since."""
        with redis_errors():
            seconds, _ = self._redis.time()
        return self.count(self.scoped(Query((Status.FAILED,), since=seconds - within), projects))[0]


def _sum(texts: Iterable[str | bytes]) -> Any:
    """Add up stored counts."""
    first, *others = [json.loads(text) for text in texts] or [_NO_TASKS]
    for counts in others:
        first = {status: count + counts.get(status, 0) for status, count in first.items()}
    return first

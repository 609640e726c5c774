"""ApprovalStore: finds the tasks that wait for an approval, and stores decisions."""

from collections.abc import Mapping, Sequence
from itertools import compress
from typing import Any, NamedTuple

from common.domain.status import Status
from common.features.stage5.teams.projects import DEFAULT_PROJECT
from common.features.stage5.teams.store import read_projects
from common.redis_client.connect import redis_errors
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from common.text.formatting import compact_json
from stage5_ops.automation.approvals.keys import waiting_key
from stage5_ops.base.store.tasks import StoredTask, read_tasks


class Decision(NamedTuple):
    """A decision on the request that was made at `asked_at`. See same_work.py for `work`."""

    state: str
    comment: str
    asked_at: str
    work: Mapping[str, Sequence[str]]


class ApprovalStore:
    """Thread-safe; raises Unavailable and Unanswered."""

    def __init__(self, store: TaskStore) -> None:
        self._store, self._waiting = store, waiting_key(store.keys)
        self._scripts = Scripts(store.redis, store.keys, f"{__package__}.scripts")

    def waiting(self, limit: int, projects: frozenset[str] | None = None) -> dict[str, StoredTask]:
        """Return the status, approval and workflow of the tasks in the index, by id. The index is only a hint."""
        with redis_errors():
            ids = list(map(str, self._ids(limit, projects)))
        fields = StoredTask.status, StoredTask.approval_json, StoredTask.workflow_id, StoredTask.project_text
        tasks = zip(ids, read_tasks(self._store, ids, *fields, strict=False), strict=True)
        return {task_id: task for task_id, task in tasks if projects is None or task.project in projects}

    def _ids(self, limit: int, projects: frozenset[str] | None) -> list[Any]:
        """The limit is for each project, so that the requests of one don't hide those of another."""
        redis, keys, found = self._store.redis, self._store.keys, list[Any]()
        if projects is None:
            return list(redis.zrange(self._waiting, 0, limit - 1))
        pending = {
            project: keys.of_project(project, keys.index(Status.PENDING)) for project in read_projects(redis, keys)
        }
        for project in projects.intersection(pending):
            if project == DEFAULT_PROJECT:
                found += redis.zdiff([self._waiting, *pending.values()])[:limit]
            else:
                found += redis.zinter([self._waiting, pending[project]], aggregate="MAX")[:limit]
        return found

    def decide(self, task_id: str, decision: Decision, *, by: str, admin: bool) -> str:
        """Decide on the request of a task. Returns the answer of decide.lua."""
        keys = self._store.keys
        used = [keys.task(task_id), keys.delayed, keys.pending, keys.pending_wakeup, keys.expiring, self._waiting]
        state, comment, asked_at, work = decision
        return str(
            self._scripts.call("decide", by, used, [task_id, state, comment, asked_at, int(admin), compact_json(work)])
        )


def attempts_with_artifacts(store: TaskStore, task_ids: Sequence[str]) -> dict[str, int]:
    """Return the last attempt of each task, by id, if that attempt has artifacts. Raises Unavailable."""
    attempts = [task.attempt for task in read_tasks(store, task_ids, StoredTask.attempt, strict=False)]
    last = list(zip(task_ids, attempts, strict=True))
    with redis_errors(), store.redis.pipeline(transaction=False) as pipe:
        for task_id, attempt in last:
            pipe.hexists(store.keys.task(task_id), f"artifacts:{attempt}")
        return dict(compress(last, pipe.execute()))

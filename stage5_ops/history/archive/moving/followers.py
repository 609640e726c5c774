"""Internal. Finds the tasks that a retry looks at, in Redis and in the archive. It follows retry.lua."""

import json
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass

from common.domain.status import Status
from common.domain.timestamps import to_ms_or_zero
from common.transports.redis.client import redis_errors
from stage5_ops.history.archive.keys import NEEDED_BY, RESULT_LEFT, STUB
from stage5_ops.history.archive.moving.link import Link
from stage5_ops.history.archive.sql.records import TaskKey

_FIELDS = ("status", "createdAt", "workflow", "needs", "when", "reason", "waitsFor", "itemOf", STUB, RESULT_LEFT)


@dataclass(frozen=True, slots=True)
class Found:
    """A task in either place."""

    task_id: str
    fields: dict[str, str]
    needed_by: Sequence[str]
    in_redis: bool
    """Whether Redis has at least its stub."""

    @property
    def key(self) -> TaskKey:
        return TaskKey(self.task_id, to_ms_or_zero(self.fields.get("createdAt")))

    @property
    def has_left(self) -> bool:
        return not self.in_redis or STUB in self.fields

    @property
    def incomplete(self) -> bool:
        """Whether Redis lacks something that a retry needs."""
        return self.has_left or RESULT_LEFT in self.fields

    @property
    def needs(self) -> list[str]:
        with suppress(ValueError, TypeError):
            return [str(need) for need in json.loads(self.fields.get("needs") or "[]")]
        return []

    @property
    def follows(self) -> bool:
        """Whether a retry of a task that it needs goes on to this one."""
        fields = self.fields
        return fields.get("reason") == "SKIPPED" or fields.get("when") in ("always", "failure") or "waitsFor" in fields


class TaskGraph:
    """Reads each task once, and asks the archive only about ids that Redis lacks. For one retry; raises Unavailable."""

    def __init__(self, link: Link) -> None:
        self._link = link
        self._known: dict[str, Found | None] = {}
        self._dependents: dict[str, list[Found]] = {}
        self._workflows: set[TaskKey] = set()

    def find(self, task_ids: Iterable[str]) -> list[Found]:
        """Return those of the tasks that exist."""
        ids = list(dict.fromkeys(task_ids))
        if new := [task_id for task_id in ids if task_id not in self._known]:
            self._known |= self._read(new)
            for task in filter(None, map(self._known.get, new)):
                for need in task.needs if task.follows else ():
                    self._dependents.setdefault(need, []).append(task)
                if "itemOf" in task.fields and (task.follows or task.fields.get("status") != Status.SUCCESS):
                    self._dependents.setdefault(task.fields["itemOf"], []).append(task)
        return [found for task_id in ids if (found := self._known[task_id])]

    def for_retry(self, task_ids: Sequence[str]) -> list[Found]:
        """Return the tasks that can be retried, their followers, and the tasks they need that have no stub."""
        level = [task for task in self.find(task_ids) if task.fields.get("status") in (Status.FAILED, Status.CANCELLED)]
        level += self.find(task.fields["itemOf"] for task in level if "itemOf" in task.fields)
        again: dict[str, Found] = {}
        while level:
            again |= {task.task_id: task for task in level}
            self.find(other for task in level for other in (*task.needed_by, *self._new_members(task)))
            followers = {one.task_id: one for task in level for one in self._dependents.get(task.task_id, ())}
            level = [task for task_id, task in followers.items() if task_id not in again]
        # A stub says how a task ended, but one that is missing would make those that need it skip.
        needed = self.find(need for task in again.values() for need in task.needs)
        # A step also needs the values of the items that don't run again.
        again |= {task.task_id: task for task in self._known.values() if task and task.fields.get("itemOf") in again}
        return [*again.values(), *(task for task in needed if not task.in_redis)]

    def _new_members(self, task: Found) -> list[str]:
        """Return the ids in the task's workflow, the first time that it is asked for."""
        store, workflow = self._link.store, TaskKey(task.fields.get("workflow", ""), task.key.created_ms)
        if not workflow.task_id or workflow in self._workflows:
            return []
        self._workflows.add(workflow)
        with redis_errors():
            created, names = store.redis.hmget(store.keys.workflow(workflow.task_id), "createdAt", "tasks")
        if to_ms_or_zero(str(created)) != workflow.created_ms:
            stored = self._link.archive.tables.workflows([workflow.task_id]).get(workflow.task_id)
            names = stored.fields.get("tasks") if stored else ""
        return [f"{workflow.task_id}.{name}" for name in str(names or "").split()]

    def _read(self, task_ids: Sequence[str]) -> dict[str, Found | None]:
        store = self._link.store
        with redis_errors(), store.redis.pipeline(transaction=False) as pipe:
            for task_id in task_ids:
                pipe.hmget(store.keys.task(task_id), *_FIELDS)
                pipe.smembers(store.keys.needed(task_id))
            answers = pipe.execute(raise_on_error=False)
        found: dict[str, Found | None] = dict.fromkeys(task_ids)
        for task_id, values, others in zip(task_ids, answers[::2], answers[1::2], strict=True):
            if isinstance(values, Exception):
                found[task_id] = Found(task_id, {}, (), in_redis=True)
            elif any(values):
                fields = {name: value for name, value in zip(_FIELDS, values, strict=True) if value is not None}
                found[task_id] = Found(
                    task_id, fields, () if isinstance(others, Exception) else [*others], in_redis=True
                )
        if missing := [task_id for task_id, task in found.items() if task is None]:
            for task_id, row in self._link.archive.tables.newest(missing).items():
                found[task_id] = Found(task_id, dict(row.fields), row.fields.get(NEEDED_BY, "").split(), in_redis=False)
        return found

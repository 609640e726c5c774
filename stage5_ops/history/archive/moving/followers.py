"""Finds the tasks that a retry looks at, in Redis and in the archive. It follows retry.lua."""

import json
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass

from common.domain.status import Status
from common.features.workflows.store import StoredWorkflow
from common.text.timestamps import to_ms_or_zero
from stage5_ops.base.store.runs import read_workflows
from stage5_ops.history.archive.moving.link import Link
from stage5_ops.history.archive.sql.records import TaskKey
from stage5_ops.history.archive.store.tasks import MarkedTask, read_with_dependents

_FIELDS = (
    *(MarkedTask.status, MarkedTask.created_at, MarkedTask.workflow_id, MarkedTask.needs_json, MarkedTask.when),
    *(MarkedTask.reason, MarkedTask.waits_for, MarkedTask.item_of, MarkedTask.is_stub, MarkedTask.result_left),
    MarkedTask.undoes,
)


@dataclass(frozen=True, slots=True)
class Found:
    """A task in Redis or in the archive."""

    task_id: str
    stored: MarkedTask
    needed_by: Sequence[str]
    in_redis: bool
    """Whether Redis has at least its stub."""

    @property
    def key(self) -> TaskKey:
        return TaskKey(self.task_id, to_ms_or_zero(self.stored.created_at))

    @property
    def has_left(self) -> bool:
        return not self.in_redis or self.stored.is_stub

    @property
    def incomplete(self) -> bool:
        """Whether Redis lacks something that a retry needs."""
        return self.has_left or self.stored.result_left

    @property
    def needs(self) -> list[str]:
        with suppress(ValueError, TypeError):
            return [str(need) for need in json.loads(self.stored.needs_json or "[]")]
        return []

    @property
    def follows(self) -> bool:
        """Whether a retry of a task that it needs goes on to this one."""
        task = self.stored
        return task.reason == "SKIPPED" or task.when in ("always", "failure") or task.waits_for is not None

    @property
    def may_undo(self) -> bool:
        return bool(self.stored.undoes) or self.stored.when == "failure"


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
                if task.stored.is_item and (task.follows or task.stored.status != Status.SUCCESS):
                    self._dependents.setdefault(task.stored.item_of, []).append(task)
        return [found for task_id in ids if (found := self._known[task_id])]

    def for_retry(self, task_ids: Sequence[str]) -> list[Found]:
        """Return the tasks that can be retried, their followers, and the tasks they need that have no stub."""
        level = [task for task in self.find(task_ids) if task.stored.status in (Status.FAILED, Status.CANCELLED)]
        level += self.find(task.stored.item_of for task in level if task.stored.is_item)
        again: dict[str, Found] = {}
        while level:
            again |= {task.task_id: task for task in level}
            self.find(other for task in level for other in (*task.needed_by, *self._new_members(task)))
            followers = {
                dependent.task_id: dependent for task in level for dependent in self._dependents.get(task.task_id, ())
            }
            # A rollback waits for steps that it does not need, and the retry also repeats the steps that it has undone.
            runs = {task.stored.workflow_id for task in level} - {""}
            members = [task for task in self._known.values() if task and task.stored.workflow_id in runs]
            redone = {task.stored.workflow_id for task in members if task.may_undo}
            followers |= {task.task_id: task for task in members if task.stored.workflow_id in redone}
            level = [task for task_id, task in followers.items() if task_id not in again]
        # A stub says how a task ended, but one that is missing would make those that need it skip.
        needed = self.find(need for task in again.values() for need in task.needs)
        # A step also needs the values of the items that don't run again.
        again |= {task.task_id: task for task in self._known.values() if task and task.stored.item_of in again}
        # The script checks whether the steps that it does not repeat have used a value that may change.
        steps = (task for task in self._known.values() if task and task.stored.workflow_id and task.stored.result_left)
        again |= {task.task_id: task for task in steps if not again.keys().isdisjoint(task.needs)}
        return [*again.values(), *(task for task in needed if not task.in_redis)]

    def _new_members(self, task: Found) -> list[str]:
        """Return the ids in the task's workflow, the first time that it is asked for."""
        store, workflow = self._link.store, TaskKey(task.stored.workflow_id, task.key.created_ms)
        if not workflow.task_id or workflow in self._workflows:
            return []
        self._workflows.add(workflow)
        (live,) = read_workflows(store, [workflow.task_id], StoredWorkflow.created_at, StoredWorkflow.names)
        names = live.names
        if to_ms_or_zero(live.created_at) != workflow.created_ms:
            row = self._link.archive.tables.workflows([workflow.task_id]).get(workflow.task_id)
            names = row.stored.names if row else []
        return [f"{workflow.task_id}.{name}" for name in names]

    def _read(self, task_ids: Sequence[str]) -> dict[str, Found | None]:
        found: dict[str, Found | None] = dict.fromkeys(task_ids)
        for task_id, (task, needed_by) in read_with_dependents(self._link.store, task_ids, *_FIELDS).items():
            found[task_id] = Found(task_id, task, needed_by, in_redis=True)
        if missing := [task_id for task_id, task in found.items() if task is None]:
            for task_id, row in self._link.archive.tables.newest(missing).items():
                task = MarkedTask(row.fields)
                found[task_id] = Found(task_id, task, task.needed_by, in_redis=False)
        return found

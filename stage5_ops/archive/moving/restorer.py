"""Internal. Brings archived tasks back into Redis, with all that a retry looks at."""

import json
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from common.domain.errors import Unavailable
from common.domain.status import Status
from common.process.failpoints import failpoint
from common.transports.redis.client import redis_errors
from common.transports.redis.hashes import read_hashes
from stage5_ops.archive.keys import NEEDED_BY, RESULT_LEFT, STUB
from stage5_ops.archive.moving.link import Link, created_ms
from stage5_ops.archive.sql.records import ArchivedTask, ArchivedWorkflow, TaskKey

TRIES = 5
RETRIED = (Status.FAILED, Status.CANCELLED)


@dataclass(frozen=True, slots=True)
class _Found:
    """A task in either place."""

    task_id: str
    fields: dict[str, str]
    needed_by: set[str]
    whole: bool
    """Whether Redis has more than a stub."""
    row: ArchivedTask | None
    """Its row, if Redis lacks a part of it."""

    @property
    def needs(self) -> list[str]:
        with suppress(ValueError, TypeError):
            return [str(need) for need in json.loads(self.fields.get("needs") or "[]")]
        return []

    @property
    def follows(self) -> bool:
        """Whether a retry of a task that it needs goes on to this one; see `followers_of` in retry.lua."""
        fields = self.fields
        return fields.get("reason") == "SKIPPED" or fields.get("when") in ("always", "failure") or "waitsFor" in fields


@dataclass(slots=True)
class _Plan:
    tasks: dict[str, ArchivedTask] = field(default_factory=dict)
    workflows: dict[str, ArchivedWorkflow] = field(default_factory=dict)
    deleted: set[str] = field(default_factory=set)
    """Tasks of which the archive no longer has the part that Redis lacks."""


class Restorer:
    """Thread-safe; raises Unavailable. It uses the archive only if Redis lacks something."""

    def __init__(self, link: Link) -> None:
        self._link = link

    def bring_back(self, task_ids: Sequence[str], *, for_retry: bool = False) -> bool:
        """Make these tasks whole in Redis, in one step, each with its whole workflow. They stay ended and archived.

        With `for_retry`, only those that can be retried come back, but with their followers and the tasks that
        they need. Returns False, and changes nothing, if a newer task has the id of one of them.
        """
        for _ in range(TRIES):
            plan = _Plan()
            found = self._find(task_ids, plan)
            for task in self._for_retry(found, plan) if for_retry else found:
                self._add(task, plan)
            answer = self._write(plan)
            if answer != "STALE_STATE":
                return answer != "CONFLICT"
        raise Unavailable("the archive has an older state of this task than Redis expects; try again later")

    def _for_retry(self, tasks: Sequence[_Found], plan: _Plan) -> list[_Found]:
        again = {task.task_id: task for task in tasks if task.fields.get("status") in RETRIED}
        level = list(again.values())
        while level:
            ids = {task.task_id for task in level}
            others = {other for task in level for other in task.needed_by}.union(*map(self._members, _workflows(level)))
            dependents = self._find(others - again.keys(), plan)
            level = [task for task in dependents if task.follows and not ids.isdisjoint(task.needs)]
            again |= {task.task_id: task for task in level}
        needs = {need for task in again.values() for need in task.needs} - again.keys()
        # A stub says how a task ended, but a missing one would skip those that need it.
        return [*again.values(), *(task for task in self._find(needs, plan, only_missing=True) if task.row)]

    def _members(self, workflow: TaskKey) -> list[str]:
        store = self._link.store
        with redis_errors():
            created, names = store.redis.hmget(store.keys.workflow(workflow.task_id), "createdAt", "tasks")
        if created_ms(str(created)) != workflow.created_ms:
            stored = self._link.archive.tables.workflows([workflow.task_id]).get(workflow.task_id)
            names = stored.fields.get("tasks") if stored else ""
        return [f"{workflow.task_id}.{name}" for name in str(names or "").split()]

    def _find(self, task_ids: Iterable[str], plan: _Plan, *, only_missing: bool = False) -> list[_Found]:
        """Return those of the tasks that exist in either place."""
        store, ids = self._link.store, sorted(set(task_ids))
        hashes = read_hashes(store.redis, [store.keys.task(task_id) for task_id in ids])
        in_redis = {task_id: one for task_id, one in zip(ids, hashes, strict=True) if isinstance(one, dict) and one}
        missing = [task_id for task_id, one in zip(ids, hashes, strict=True) if not one]
        in_redis = {} if only_missing else in_redis
        partial = [
            TaskKey(task_id, created_ms(one.get("createdAt")) or 0)
            for task_id, one in in_redis.items()
            if STUB in one or RESULT_LEFT in one
        ]
        tables = self._link.archive.tables
        rows = tables.newest(missing) if missing else {}
        rows |= {key.task_id: row for key, row in tables.tasks(partial).items()} if partial else {}
        plan.deleted |= {key.task_id for key in partial} - rows.keys()
        needed = self._needed_by([task_id for task_id, one in in_redis.items() if "linked" in one])
        found = []
        for task_id in in_redis.keys() | rows.keys():
            own, row = in_redis.get(task_id, {}), rows.get(task_id)
            fields = {**(row.fields if row else {}), **own}
            others = {*fields.get(NEEDED_BY, "").split(), *needed.get(task_id, ())}
            found.append(_Found(task_id, fields, others, bool(own) and STUB not in own, row))
        return found

    def _needed_by(self, task_ids: Sequence[str]) -> dict[str, Iterable[str]]:
        store = self._link.store
        with redis_errors(), store.redis.pipeline(transaction=False) as pipe:
            for task_id in task_ids:
                pipe.smembers(store.keys.needed(task_id))
            return dict(zip(task_ids, pipe.execute(), strict=True))

    def _add(self, task: _Found, plan: _Plan) -> None:
        if task.row is None or task.task_id in plan.tasks:
            return
        plan.tasks[task.task_id] = task.row
        workflow_id, tables = task.fields.get("workflow"), self._link.archive.tables
        if workflow_id and not task.whole:
            stored = tables.workflows([workflow_id]).get(workflow_id)
            if stored and stored.created_ms == task.row.created_ms:
                plan.workflows[workflow_id] = stored
            elif stored:
                # A newer workflow has its id. The script refuses this one.
                plan.workflows[workflow_id] = ArchivedWorkflow(workflow_id, 0, {})
            members = tables.workflow_tasks(ArchivedWorkflow(workflow_id, task.row.created_ms, {}))
            plan.tasks |= {member.task_id: member for member in members}

    def _write(self, plan: _Plan) -> str:
        if not (plan.tasks or plan.deleted):
            return "OK"
        if any(not one.fields for one in plan.workflows.values()):
            return "CONFLICT"
        tables, keys = self._link.archive.tables, [task.key for task in plan.tasks.values()]
        tables.protect(keys)
        if len(tables.revisions(keys)) < len(keys):
            # Their retention ended just now.
            return "STALE_STATE"
        args: list[str | int] = [" ".join(plan.deleted)]
        for one in plan.workflows.values():
            args += [f"workflow:{one.workflow_id}", one.created_ms, 0, 0, "", 2 * len(one.fields), 0]
            args += [text for pair in one.fields.items() for text in pair]
        for task in plan.tasks.values():
            flat = [text for pair in task.fields.items() if pair[0] != NEEDED_BY for text in pair]
            args += [f"task:{task.task_id}", task.created_ms, task.ended_ms, task.revision]
            args += [task.fields.get(NEEDED_BY, ""), len(flat), len(task.history), *flat, *task.history]
        answer = self._link.call("bring_back", *args)
        failpoint("archive-restored")
        return str(answer or "OK")


def _workflows(tasks: Iterable[_Found]) -> set[TaskKey]:
    return {
        TaskKey(task.fields["workflow"], created_ms(task.fields.get("createdAt")) or 0)
        for task in tasks
        if "workflow" in task.fields
    }

"""Internal. Reads workflows, and the states of schedules' runs, from Redis or the archive."""

from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from itertools import chain
from typing import TYPE_CHECKING

from common.domain.batches import batches
from common.domain.workflows.dependencies import WorkflowTaskState
from common.store.results import RunState, decode_run_state, workflow_run_state
from common.store.search import IndexEntry
from common.store.workflows import MEMBER_FIELDS, StoredWorkflow, decode_members
from common.transports.redis.client import redis_errors
from stage5_ops.base.runs import RunRef
from stage5_ops.history.archive.keys import DELETED
from stage5_ops.history.archive.reading.source import ArchiveUnavailable, key_of
from stage5_ops.history.archive.reading.tasks import TaskReads, has_left
from stage5_ops.history.archive.sql.records import TaskKey

if TYPE_CHECKING:
    from stage5_ops.history.archive.sql.database import ArchiveDatabase

MEMBERS_AT_ONCE = 1000
"""How many tasks of workflows one call to Redis or the archive reads."""


class WorkflowReads(TaskReads):
    """A workflow leaves Redis together with all its steps. The items of `forEach` follow."""

    def workflows(self, workflow_ids: Sequence[str]) -> list[StoredWorkflow | None]:
        found = super().workflows(workflow_ids)
        left = [one for one, stored in zip(workflow_ids, found, strict=True) if stored is None]
        if not (left and self.source.border()):
            return found
        rows = self.source.ask(lambda database: database.workflows(left))
        return [
            stored or (StoredWorkflow(dict(rows[one].fields)) if one in rows else None)
            for one, stored in zip(workflow_ids, found, strict=True)
        ]

    def members(self, kept: StoredWorkflow) -> list[WorkflowTaskState]:
        return self.members_of_each([kept])[0]

    def members_of_each(self, workflows: Sequence[StoredWorkflow]) -> list[list[WorkflowTaskState]]:
        created = [key_of(one.workflow_id, one.fields).created_ms for one in workflows]
        keys = [[TaskKey(task_id, at) for task_id in one.task_ids] for one, at in zip(workflows, created, strict=True)]
        every, found = list(chain.from_iterable(keys)), dict[TaskKey, Mapping[str, str]]()
        for batch in batches(every, MEMBERS_AT_ONCE):
            found |= self._member_fields(batch)
        return [decode_members(one, [found[key] for key in own]) for one, own in zip(workflows, keys, strict=True)]

    def _member_fields(self, keys: Sequence[TaskKey]) -> dict[TaskKey, Mapping[str, str]]:
        """Return the MEMBER_FIELDS of each task; none for one that was deleted."""
        live = self.known_fields([key.task_id for key in keys], "createdAt", *MEMBER_FIELDS)
        found, border = dict(zip(keys, live, strict=True)), self.source.border()
        # A later workflow may have the same id, and so may its tasks.
        left = [
            key
            for key, fields in found.items()
            if key.created_ms <= border and (has_left(fields) or key_of(key.task_id, fields) != key)
        ]
        rows = {key: row.fields for key, row in self.source.tasks(left).items()}
        return found | {
            key: {name: text for name, text in rows.get(key, {}).items() if name in MEMBER_FIELDS} for key in left
        }

    def workflow_page(self, limit: int, cursor: str = "") -> tuple[list[StoredWorkflow], str]:
        """Cursors have a time, because an id can recur. While the archive is away, a page may end early."""
        after = self._position(cursor)
        live = self._live_workflows(after, limit + 1)
        border, found = self.source.border(), set(live)
        if border and (len(live) <= limit or live[-1].score <= border):
            before = after and TaskKey(after.task_id, int(after.score))
            try:
                keys = self.source.ask(lambda database: database.workflow_keys(limit + 1, before))
            except ArchiveUnavailable:
                if not (sure := [at for at in live if at.score > border][:limit]):
                    raise
                return self._workflows_at(sure), str(sure[-1])
            found |= {IndexEntry(key.created_ms, key.task_id) for key in keys}
        page = sorted(found, reverse=True)
        return self._workflows_at(page[:limit]), str(page[limit - 1]) if len(page) > limit else ""

    def run_states(self, run_ids: Iterable[str]) -> dict[str, RunState]:
        """While the archive is away, runs without a stub have no status: schedules can still be read and changed."""
        # Stubs have all fields for this.
        states = super().run_states(run_ids)
        left = [one for one, state in states.items() if one and state.status is None]
        if left and self.source.border():
            with suppress(ArchiveUnavailable):
                states |= self.source.ask(lambda database: _archived_states(database, left))
        return states

    def owners(self, run: RunRef) -> list[str]:
        """Return the job of a workflow, or those of a task and of its workflow."""
        if run.kind != "task":
            return self._workflow_job(run.id, None)
        (fields,) = self.known_fields([run.id], "createdAt", "job", "workflow")
        if not fields and (row := self.source.newest([run.id]).get(run.id)):
            fields = row.fields
        if DELETED in fields:
            return []
        workflow_id = fields.get("workflow")
        outer = self._workflow_job(workflow_id, key_of(workflow_id, fields)) if workflow_id else []
        return [fields["job"], *outer] if fields.get("job") else outer

    def _workflow_job(self, workflow_id: str, key: TaskKey | None) -> list[str]:
        """Return the job of the workflow with this key, or of the newest with this id."""
        ((created, job),) = self._fields_of([self.keys.workflow(workflow_id)], "createdAt", "job")
        if not created or (key and key != key_of(workflow_id, {"createdAt": created})):
            stored = self._archived_workflows([key]).get(key) if key else self.workflows([workflow_id])[0]
            job = stored.fields.get("job") if stored else None
        return [job] if job else []

    def _position(self, cursor: str) -> IndexEntry | None:
        time, _, workflow_id = cursor.partition(":")
        if workflow_id and time.isascii() and time.isdecimal() and len(time) < 16:
            return IndexEntry(int(time), workflow_id)
        # A store without an archive gives only the id.
        (stored,) = self.workflows([cursor]) if cursor else (None,)
        return IndexEntry(key_of(cursor, stored.fields).created_ms, cursor) if stored else None

    def _live_workflows(self, after: IndexEntry | None, count: int) -> list[IndexEntry]:
        index, time = self.keys.workflows, f"{after.score:.0f}" if after else "+inf"
        with redis_errors(), self._redis.pipeline(transaction=True) as pipe:
            pipe.zrange(index, time, time, desc=True, byscore=True, withscores=True)
            pipe.zrange(index, f"({time}", "-inf", desc=True, byscore=True, withscores=True, offset=0, num=count)
            found = [IndexEntry(float(score), name) for part in pipe.execute() for name, score in part]
        return [at for at in found if after is None or at < after][:count]

    def _workflows_at(self, places: Sequence[IndexEntry]) -> list[StoredWorkflow]:
        keys = [TaskKey(at.task_id, int(at.score)) for at in places]
        live = [one for one in super().workflows([key.task_id for key in keys]) if one]
        found = {key_of(one.workflow_id, one.fields): one for one in live}
        found |= self._archived_workflows([key for key in keys if key not in found])
        return [found[key] for key in keys if key in found]

    def _archived_workflows(self, keys: Sequence[TaskKey]) -> Mapping[TaskKey, StoredWorkflow]:
        rows = self.source.ask(lambda database: database.workflows_by_key(keys)) if keys else {}
        return {key: StoredWorkflow(dict(row.fields)) for key, row in rows.items()}


def _archived_states(database: "ArchiveDatabase", run_ids: Sequence[str]) -> dict[str, RunState]:
    tasks = database.newest(run_ids, with_outputs=False)
    states = {one: decode_run_state(row.fields) for one, row in tasks.items()}
    workflows = database.workflows([one for one in run_ids if one not in tasks])
    keys = {
        one: [TaskKey(task_id, row.created_ms) for task_id in StoredWorkflow(dict(row.fields)).task_ids]
        for one, row in workflows.items()
    }
    members = database.tasks([key for own in keys.values() for key in own], with_outputs=False)
    return states | {
        one: workflow_run_state([members[key].fields if key in members else {} for key in own], workflows[one].fields)
        for one, own in keys.items()
    }

"""Reads workflows, and the states of schedules' runs, from Redis or the archive."""

from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from itertools import chain
from typing import TYPE_CHECKING

from common.domain.batches import batches
from common.features.queries.search import IndexEntry
from common.features.schedules.results import RunState, decode_run_state, workflow_run_state
from common.features.stage5.teams.indexes import RunScope
from common.features.workflows.dependencies import WorkflowTaskState
from common.features.workflows.store import MEMBER_FIELDS, StoredWorkflow, decode_members
from common.redis_client.fields import text_field
from stage5_ops.history.archive.reading.source import ArchiveSource, ArchiveUnavailable, key_of
from stage5_ops.history.archive.sql.records import TaskKey
from stage5_ops.history.archive.store.live import LiveStore
from stage5_ops.history.archive.store.tasks import MarkedTask, read_marked

if TYPE_CHECKING:
    from stage5_ops.history.archive.sql.database import ArchiveDatabase

MEMBERS_AT_ONCE = 1000
"""How many tasks of workflows one call to Redis or the archive reads."""
_OF_A_MEMBER = (MarkedTask.created_at, *map(text_field, MEMBER_FIELDS))


class WorkflowReads:
    """A workflow leaves Redis together with all its steps. The items of `forEach` follow."""

    def __init__(self, live: LiveStore, source: ArchiveSource) -> None:
        self._live, self._source = live, source

    def workflows(self, workflow_ids: Sequence[str]) -> list[StoredWorkflow | None]:
        found = self._live.workflows(workflow_ids)
        left = [workflow_id for workflow_id, stored in zip(workflow_ids, found, strict=True) if stored is None]
        if not (left and self._source.border()):
            return found
        rows = self._source.ask(lambda database: database.workflows(left))
        return [
            stored or (rows[workflow_id].stored if workflow_id in rows else None)
            for workflow_id, stored in zip(workflow_ids, found, strict=True)
        ]

    def members_of_each(self, workflows: Sequence[StoredWorkflow]) -> list[list[WorkflowTaskState]]:
        created = [key_of(workflow.workflow_id, workflow).created_ms for workflow in workflows]
        keys = [
            [TaskKey(task_id, at) for task_id in workflow.task_ids]
            for workflow, at in zip(workflows, created, strict=True)
        ]
        every, found = list(chain.from_iterable(keys)), dict[TaskKey, Mapping[str, str]]()
        for batch in batches(every, MEMBERS_AT_ONCE):
            found |= self._member_fields(batch)
        return [
            decode_members(workflow, [found[key] for key in own]) for workflow, own in zip(workflows, keys, strict=True)
        ]

    def _member_fields(self, keys: Sequence[TaskKey]) -> dict[TaskKey, Mapping[str, str]]:
        """Return the MEMBER_FIELDS of each task; none for one that was deleted."""
        live = read_marked(self._live, [key.task_id for key in keys], *_OF_A_MEMBER)
        tasks, border = dict(zip(keys, live, strict=True)), self._source.border()
        found = {key: task.fields for key, task in tasks.items()}
        # A later workflow may have the same id, and so may its tasks.
        left = [
            key
            for key, task in tasks.items()
            if key.created_ms <= border and (task.has_left or key_of(key.task_id, task) != key)
        ]
        rows = {key: row.fields for key, row in self._source.tasks(left).items()}
        return found | {
            key: {name: text for name, text in rows.get(key, {}).items() if name in MEMBER_FIELDS} for key in left
        }

    def workflow_page(self, limit: int, cursor: str, scope: RunScope | None) -> tuple[list[StoredWorkflow], str]:
        """Cursors have a time, because an id can recur. While the archive is unavailable, a page may end early."""
        after = self._position(cursor, scope)
        live = self._live.workflow_positions(after, limit + 1, scope)
        border, found = self._source.border(), set(live)
        if border and (len(live) <= limit or live[-1].score <= border):
            before = after and TaskKey(after.task_id, int(after.score))
            try:
                keys = self._source.ask(lambda database: database.workflow_keys(limit + 1, before, scope))
            except ArchiveUnavailable:
                if not (sure := [at for at in live if at.score > border][:limit]):
                    raise
                return self._workflows_at(sure, scope), str(sure[-1])
            found |= {IndexEntry(key.created_ms, key.task_id) for key in keys}
        page = sorted(found, reverse=True)
        return self._workflows_at(page[:limit], scope), str(page[limit - 1]) if len(page) > limit else ""

    def run_states(self, run_ids: Iterable[str]) -> dict[str, RunState]:
        """While the archive is down, runs without a stub have no status: schedules can still be read and changed."""
        # Stubs have all fields for this.
        states = self._live.run_states(run_ids)
        left = [run_id for run_id, state in states.items() if run_id and state.status is None]
        if left and self._source.border():
            with suppress(ArchiveUnavailable):
                states |= self._source.ask(lambda database: _archived_states(database, left))
        return states

    def _position(self, cursor: str, scope: RunScope | None) -> IndexEntry | None:
        time, _, workflow_id = cursor.partition(":")
        if workflow_id and time.isascii() and time.isdecimal() and len(time) < 16:
            return IndexEntry(int(time), workflow_id)
        # A store without an archive gives only the id.
        (stored,) = self.workflows([cursor]) if cursor and not scope else (None,)
        return IndexEntry(key_of(cursor, stored).created_ms, cursor) if stored else None

    def _workflows_at(self, places: Sequence[IndexEntry], scope: RunScope | None) -> list[StoredWorkflow]:
        keys = [TaskKey(at.task_id, int(at.score)) for at in places]
        live = [workflow for workflow in self._live.workflows([key.task_id for key in keys]) if workflow]
        found = {key_of(workflow.workflow_id, workflow): workflow for workflow in live}
        found |= self._archived_workflows([key for key in keys if key not in found])
        return [found[key] for key in keys if key in found and (scope is None or scope.has(found[key]))]

    def _archived_workflows(self, keys: Sequence[TaskKey]) -> Mapping[TaskKey, StoredWorkflow]:
        rows = self._source.ask(lambda database: database.workflows_by_key(keys)) if keys else {}
        return {key: row.stored for key, row in rows.items()}


def _archived_states(database: ArchiveDatabase, run_ids: Sequence[str]) -> dict[str, RunState]:
    tasks = database.newest(run_ids, with_outputs=False)
    states = {run_id: decode_run_state(row.fields) for run_id, row in tasks.items()}
    workflows = database.workflows([run_id for run_id in run_ids if run_id not in tasks])
    keys = {
        run_id: [TaskKey(task_id, row.created_ms) for task_id in row.stored.task_ids]
        for run_id, row in workflows.items()
    }
    members = database.tasks([key for own in keys.values() for key in own], with_outputs=False)
    return states | {
        run_id: workflow_run_state(
            [members[key].fields if key in members else {} for key in own], workflows[run_id].fields
        )
        for run_id, own in keys.items()
    }

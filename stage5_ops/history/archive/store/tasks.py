"""MarkedTask: a task's hash with the marks that the archive adds to it. All functions raise Unavailable."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from common.features.queries.agents import scored_members
from common.redis_client.connect import redis_errors
from common.redis_client.fields import Field, decode_row, mark_field, names_of, number_field
from common.store.tasks import TaskStore
from stage5_ops.base.store.field_reads import read_fields
from stage5_ops.base.store.tasks import StoredTask
from stage5_ops.history.archive.keys import ARCHIVED, DELETED, NEEDED_BY, OUTPUT_LEFT, RESULT_LEFT, REVISION
from stage5_ops.history.archive.sql.records import TaskKey


@dataclass(frozen=True, slots=True)
class MarkedTask(StoredTask):
    """A task in Redis or in the archive, whole or in part. keys.py explains the marks."""

    archived_revision = Field(ARCHIVED, lambda revision: int(revision or ""))
    """Reading it raises ValueError if the task was never archived."""
    output_left = number_field(OUTPUT_LEFT)
    result_left = mark_field(RESULT_LEFT)
    is_deleted = mark_field(DELETED)
    needed_by = Field(NEEDED_BY, lambda task_ids: (task_ids or "").split())

    @property
    def has_left(self) -> bool:
        """Whether Redis has only a stub of the task, or nothing."""
        return not self.fields or self.is_stub


MARKS = (REVISION, ARCHIVED, OUTPUT_LEFT, RESULT_LEFT, MarkedTask.is_stub.name, DELETED)
"""The fields that the archive's copy of a hash lacks."""


def read_marked(store: TaskStore, task_ids: Iterable[str], *fields: Field[object]) -> list[MarkedTask]:
    """Return these fields of each task or stub, and the marks of a stub. A key of another type counts as missing."""
    wanted = (*fields, MarkedTask.is_stub, MarkedTask.is_deleted)
    return [*map(MarkedTask, read_fields(store.redis, map(store.keys.task, task_ids), wanted, strict=False))]


def read_with_dependents(
    store: TaskStore, task_ids: Sequence[str], *fields: Field[object]
) -> dict[str, tuple[MarkedTask, list[str]]]:
    """Return these fields of the tasks that Redis has, each with the ids of the tasks that need it.

    It takes one round trip. A key of another type counts as a task without fields.
    """
    names = names_of(fields)
    with redis_errors(), store.redis.pipeline(transaction=False) as pipe:
        for task_id in task_ids:
            pipe.hmget(store.keys.task(task_id), names)
            pipe.smembers(store.keys.needed(task_id))
        answers = pipe.execute(raise_on_error=False)
    found: dict[str, tuple[MarkedTask, list[str]]] = {}
    for task_id, row, others in zip(task_ids, answers[::2], answers[1::2], strict=True):
        if isinstance(row, Exception):
            found[task_id] = MarkedTask({}), []
        elif any(row):
            found[task_id] = MarkedTask(decode_row(fields, row)), [] if isinstance(others, Exception) else [*others]
    return found


def tasks_by_rank(store: TaskStore, first: int, count: int) -> list[TaskKey]:
    """Return up to `count` of the tasks in Redis, oldest first, from the rank `first` on."""
    with redis_errors():
        found = store.redis.zrange(store.keys.all_tasks, first, first + count - 1, withscores=True)
    return [TaskKey(task_id, int(created)) for task_id, created in scored_members(found)]

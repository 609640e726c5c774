"""Reads the results of an ended run for their reuse, from Redis or the archive."""

from common.domain.errors import InvalidWorkflow
from common.domain.ids import task_id_of
from common.domain.status import FINAL
from common.features.stage5.flows.steps import ReusedRun
from common.redis_client.hashes import read_hashes
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from common.text.timestamps import to_ms_or_zero
from stage5_ops.base.store.tasks import StoredTask
from stage5_ops.history.archive.handle import source_of
from stage5_ops.history.archive.sql.records import TaskKey
from stage5_ops.history.archive.store.tasks import MarkedTask
from stage5_ops.history.artifacts.manager.store import FIELD

_VALUE = ("returned", "gaps")
_RESULT = (*_VALUE, "result", "exitCode", "outputBytes", "outputLimit", "outputEncoding", "warnings")


def read_whole_task(store: TaskStore, task_id: str, created_at: str) -> StoredTask | None:
    """Return a task with its result; None if it is gone. Raises Unavailable."""
    task = MarkedTask(*read_hashes(store.redis, [store.keys.task(task_id)]))
    if (task.has_left or task.result_left) and (source := source_of(store)):
        key = TaskKey(task_id, to_ms_or_zero(created_at))
        row = source.tasks([key]).get(key)
        task = MarkedTask(row.fields if row else {})
    return None if task.has_left or task.created_at != created_at else task


def read_result(store: TaskStore, run: ReusedRun, name: str) -> StoredTask:
    """Return a whole task of that run. Raises InvalidWorkflow if it is gone or was retried, and Unavailable."""
    task = read_whole_task(store, task_id_of(run["workflowId"], name), run["createdAt"])
    if task is None:
        raise result_is_gone(run, name)
    if task.status not in FINAL or task.finished_at > run["finishedAt"]:
        english = "{} was retried in {} meanwhile; wait for the end of that run, and start from a step of it again"
        raise InvalidWorkflow(phrase("rerun.retried", english, name, run["name"]))
    return task


def result_is_gone(run: ReusedRun, name: str) -> InvalidWorkflow:
    """Return the error for a task whose result can't be reused."""
    english = "the result of {0} in {1} is gone or incomplete; start from {0} too"
    return InvalidWorkflow(phrase("rerun.gone", english, name.partition(".")[0], run["name"]))


def value_fields(old: StoredTask) -> dict[str, str]:
    """Return the fields that give another task the same value."""
    return {name: old.fields[name] for name in _VALUE if name in old.fields}


def result_fields(old: StoredTask, attempt: int) -> dict[str, str]:
    """Return the fields that give this attempt of another task the same result."""
    fields = {name: old.fields[name] for name in _RESULT if name in old.fields}
    if upload := old.fields.get(f"{FIELD}{old.attempt}"):
        fields[f"{FIELD}{attempt}"] = upload
    return fields

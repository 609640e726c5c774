"""Finds the errors with which pieces of open work have failed."""

from collections.abc import Collection
from contextlib import suppress

from common.domain.result import Reason
from common.domain.task import Task
from common.store.tasks import TaskStore
from common.text.error_line import error_line
from stage5_ops.automation.open_work.model import OpenWork
from stage5_ops.automation.repairs.documents import WorkOrigin
from stage5_ops.history.archive.reading.source import ArchiveUnavailable
from stage5_ops.history.runs.recent import Cause


def read_origins(store: TaskStore, works: Collection[OpenWork]) -> dict[str, WorkOrigin]:
    """Return why each piece is open, by its `choice`. Raises Unavailable."""
    failed = [work for work in works if work["reason"] == "failed"]
    causes = dict(zip(map(_choice, failed), read_causes(store, failed), strict=True))
    return {_choice(work): WorkOrigin(reason=work["reason"], cause=causes.get(_choice(work))) for work in works}


def read_causes(store: TaskStore, works: Collection[OpenWork]) -> list[Cause | None]:
    """Return for each piece how its newest run has failed, if it has. Raises Unavailable."""
    task_ids = [work["cause"]["taskId"] for work in works if work["cause"]]
    tasks = {}
    with suppress(ArchiveUnavailable):
        tasks = {task.task_id: task for task in store.get_many_or_errors(task_ids) if isinstance(task, Task)}
    return [_cause(work, tasks) for work in works]


def _choice(work: OpenWork) -> str:
    return f"{work['jobId']}/{work['workId']}"


def _cause(work: OpenWork, tasks: dict[str, Task]) -> Cause | None:
    if not work["cause"]:
        return None
    cause = Cause(**work["cause"], agent="", result="", error="", recovered=False)
    task = tasks.get(cause["taskId"])
    # After its retention, somebody else may have reused the id.
    if task and task.result and task.created_at <= work["failedAt"]:
        cause["agent"] = task.agent
        cause["result"] = error_line(task.result.output)
        if task.result.reason is Reason.SPAWN_ERROR:
            cause["error"] = task.result.error
    return cause

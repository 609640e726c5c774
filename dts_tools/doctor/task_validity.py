"""Checks that a task's hash is valid and consistent, and that its history ends with its status."""

from collections.abc import Iterator, Sequence

from common.domain.errors import CorruptTask
from common.domain.task import Task
from common.store.codec import decode_task
from dts_tools.doctor.history.invariants import I12
from dts_tools.doctor.history.records import StoredTask, TaskRecords, entries_of
from dts_tools.doctor.history.transitions import check_transitions
from dts_tools.doctor.rules import HASHES, HISTORIES, Finding

Read = Sequence[str] | Exception
"""The elements of a list, or the error from reading them."""


def validate_task(task_id: str, fields: dict[str, str] | Exception, history: Read) -> Iterator[Finding]:
    """Yield what is wrong with the task: the first error of each kind."""
    if isinstance(fields, Exception) or not fields or fields.get("stub"):
        # It was deleted or archived meanwhile, or replaced by another type, which the next check finds.
        return
    try:
        task = decode_task(fields)
    except CorruptTask as error:
        yield Finding(HASHES, task_id, str(error))
        return
    if problem := _inconsistency(task_id, task):
        yield Finding(HASHES, task_id, problem)
    if problem := next(_invalid_transitions(task, history), ""):
        yield Finding(HISTORIES, task_id, problem)


def _inconsistency(task_id: str, task: Task) -> str:
    if task.task_id != task_id:
        return f"its taskId is {task.task_id!r}"
    if task.status.final != bool(task.finished_at):
        return f"{task.status}, but its finishedAt is {task.finished_at!r}"
    return ""


def _invalid_transitions(task: Task, history: Read) -> Iterator[str]:
    """Yield each invalid change in the history."""
    try:
        life = TaskRecords(task.task_id, StoredTask(task.status, task.attempt), entries_of(history))
    except ValueError as error:
        yield str(error)
        return
    # Epochs start again after a restore, so only `dts doctor --history` compares them.
    yield from (violation.seen for violation in check_transitions(life) if violation.invariant is not I12)

"""Finds the cancelled children that run again when their retried parent submits them again."""

from collections.abc import Iterator, Sequence
from itertools import compress, takewhile

from common.domain.result import Reason
from common.domain.status import Status, Verb
from common.domain.task import Task
from common.store.tasks import TaskStore
from stage5_ops.automation.descendants.family_store import descends


def _retried_at(store: TaskStore, task_id: str) -> str:
    """Return when a task first started after its last retry, or ''. The attempts of `retries` don't count."""
    start = ""
    for entry in reversed(store.history(task_id)):
        if entry["verb"] == Verb.RETRY:
            return start
        start = entry["at"] if entry["verb"] == Verb.START else start
    return ""


def cancelled_children(store: TaskStore, parent: str, tasks: Sequence[str], workflows: Sequence[str]) -> Iterator[str]:
    """Yield those of the tasks and of the workflows' steps that were cancelled before their parent's retry.

    Some may still be stopping. A task that has succeeded will not submit its children again, so those that it lists
    are searched too.
    """
    time = _retried_at(store, parent) if tasks or workflows else ""
    while time and (tasks or workflows):
        steps = [step for run in store.workflows(workflows) if run for step in run.only_steps().task_ids]
        ids = [*tasks, *steps]
        # An id may belong to other work by now.
        found = [
            task
            for task in compress(store.get_many_or_errors(ids), descends(store, parent, ids))
            if isinstance(task, Task)
        ]
        yield from (task.task_id for task in found if _was_cancelled(store, task, time))
        done = [task.family for task in found if task.status is Status.SUCCESS]
        tasks = [child for family in done for child in family.tasks]
        workflows = [child for family in done for child in family.workflows]


def _was_cancelled(store: TaskStore, task: Task, time: str) -> bool:
    # A skipped task follows the retry of the task that it needs.
    ended = task.status is Status.CANCELLED and not (task.result and task.result.reason == Reason.SKIPPED)
    if ended and task.finished_at <= time:
        return True
    history = store.history(task.task_id) if ended or (task.cancel_requested and not task.status.final) else []
    since_retry = takewhile(lambda entry: entry["verb"] != Verb.RETRY, reversed(history))
    return any(entry["verb"] == Verb.CANCEL and entry["at"] <= time for entry in since_retry)

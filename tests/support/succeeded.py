"""Waits for the tasks of a whole stage."""

from collections.abc import Sequence

from common.domain.status import Status
from common.domain.task import Task
from common.store.tasks import TaskStore
from dts_tools.lab.until import until

PORTION = 20
"""How many tasks to read at once. Hundreds may wait until a server runs again, and reading them takes its time."""


def all_succeeded(store: TaskStore, task_ids: Sequence[str], within: float) -> list[Task]:
    """Wait until all tasks have succeeded, and return them."""
    left = list(task_ids)

    def none_left() -> bool:
        while left:
            found = zip(left[:PORTION], store.get_many(left[:PORTION]), strict=True)
            others = [
                (task_id, task and (task.status, task.attempt, task.agent))
                for task_id, task in found
                if not task or task.status is not Status.SUCCESS
            ]
            assert not others, f"{len(left)} of {len(task_ids)} tasks; the first ones: {others}"
            del left[:PORTION]
        return True

    assert task_ids
    until(none_left, within, what="all tasks to succeed")
    tasks = [task for task in store.get_many(task_ids) if task and task.status is Status.SUCCESS]
    assert len(tasks) == len(task_ids), "none changes afterwards"
    return tasks

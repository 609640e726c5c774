"""Retries the runs of jobs: in their order, and perhaps without followers."""

from collections import defaultdict
from collections.abc import Sequence

from common.domain.status import Answer
from common.domain.task import Task
from common.domain.tracing import acting_as, caller
from common.features.schedules.runs import PendingRun
from common.store.tasks import TaskStore
from common.text.timestamps import to_seconds_or_zero
from stage5_ops.base.runs import RunRef
from stage5_ops.base.scheduled_ids import SCHEDULED_ID

Age = tuple[str, float, int]
"""A run's job, its planned time or else its creation, and its number."""


def retry_tasks(store: TaskStore, task_ids: Sequence[str], by: str, followers: bool = True) -> list[Answer]:
    """Retry tasks, those of one job oldest first. The answers are in the order of `task_ids`."""
    tasks = list(store.get_many_or_errors(task_ids))
    order = task_order(tasks)
    ordered = [task_ids[at] for at in order]
    retried = store.retry(ordered, by) if followers else _retry_without_followers(store, ordered, by)
    answers = dict(zip(order, retried, strict=True))
    return [answers[at] for at in range(len(task_ids))]


def run_of(task: Task) -> RunRef:
    """Return the workflow of a step, or else the task itself."""
    return RunRef("workflow", task.workflow) if task.workflow else RunRef("task", task.task_id)


def _retry_without_followers(store: TaskStore, task_ids: Sequence[str], by: str) -> list[Answer]:
    """As in `TaskStore.retry`, only a single task gets the trust of an admin, and ignores the bound of the queue."""
    is_single = len(task_ids) == 1
    bound = 0 if is_single else store.pending_bound
    with acting_as(admin=is_single and caller.get().trusted):
        return [store.retry_together([task_id], by, bound=bound, followers=False)[0] for task_id in task_ids]


def task_order(tasks: Sequence[object]) -> list[int]:
    """Return the positions of these tasks in the order for a retry. Those that could not be read keep theirs."""
    ages = {}
    for at, task in enumerate(tasks):
        if isinstance(task, Task) and task.job:
            ages[at] = (task.job.job_id, _planned(task.task_id, task.created_at), task.job.number)
    return _oldest_first(len(tasks), ages)


def workflow_order(store: TaskStore, workflow_ids: Sequence[str]) -> list[int]:
    """Return the positions of these workflows in the order for a retry. Raises Unavailable."""
    ages = {}
    for at, run in enumerate(store.workflows(workflow_ids)):
        if run and (job := run.job):
            ages[at] = (job.job_id, _planned(run.workflow_id, run.created_at), job.number)
    return _oldest_first(len(workflow_ids), ages)


def _oldest_first(count: int, ages: dict[int, Age]) -> list[int]:
    """Only the runs of one job change places, because the caller may have ordered different jobs on purpose."""
    places_by_job = defaultdict[str, list[int]](list)
    for at, (job_id, _, _) in ages.items():
        places_by_job[job_id].append(at)
    order = list(range(count))
    for places in places_by_job.values():
        for place, at in zip(places, sorted(places, key=ages.__getitem__), strict=True):
            order[place] = at
    return order


def _planned(run_id: str, created_at: str) -> float:
    # A backfill creates the run of an old day late.
    scheduled = SCHEDULED_ID.fullmatch(run_id)
    try:
        return PendingRun.parse(scheduled["time"] if scheduled else "").time
    except ValueError:
        return to_seconds_or_zero(created_at)

"""Explains why a child run can't be retried by itself. The script `retry` enforces that.

Its step would not take the result, and the retry would bypass the step's approval and `atOnce`.
"""

from collections.abc import Iterator

from common.domain.status import Status
from common.features.stage5.flows.phases import OPEN
from common.features.workflows.dependencies import WorkflowTaskState
from common.features.workflows.store import StoredWorkflow
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from stage5_ops.base.store.tasks import StoredTask, read_tasks


def why_not_alone(store: TaskStore, task_id: str) -> str:
    """Return which run to retry instead of this task's; '' if no step around it has ended. Raises Unavailable."""
    own = run = _run_of(store, task_id)
    while run and (step_id := run.parent):
        (step,) = read_tasks(store, [step_id], StoredTask.child_id, StoredTask.phase, strict=False)
        if (step.child_id, step.phase) == (run.workflow_id, OPEN):
            break
        outer = _run_of(store, step_id)
        if not outer or all(task.child != run.workflow_id for task in store.members(outer)):
            english = "{} is a child run that its step no longer uses; start a new run of the job"
            return phrase("nested.replaced", english, run.workflow_id)
        run = outer
    if own and run is own and is_undone(store, own) and (task := store.get(task_id)) and task.spec.when != "failure":
        english = "a step with `when: failure` has begun for {}. Retry the outer run when this child run has ended"
        return phrase("nested.undone", english, own.machine)
    if not (own and run) or run is own:
        return ""
    english = "{} is a child run, and its step has ended. Retry the outer run, which continues it: `dts retry {}`"
    return phrase("nested.retry-outer", english, own.workflow_id, run.workflow_id)


def is_undone(store: TaskStore, run: StoredWorkflow) -> bool:
    """Return whether this is the child run of a machine, and a step with `when: failure` has begun at any depth."""
    tasks = (task for _, steps in with_child_runs(store, run) for task in steps) if run.machine else ()
    return any(task.when == "failure" and (task.attempt or task.started_at or task.child) for task in tasks)


def with_child_runs(store: TaskStore, run: StoredWorkflow) -> Iterator[tuple[StoredWorkflow, list[WorkflowTaskState]]]:
    """Yield a run and the child runs in it that have not succeeded, each with its tasks."""
    tasks = store.members(run)
    yield run, tasks
    for child in store.workflows([task.child for task in tasks if task.child and task.status is not Status.SUCCESS]):
        if child:
            yield from with_child_runs(store, child)


def _run_of(store: TaskStore, task_id: str) -> StoredWorkflow | None:
    task = store.get(task_id)
    return store.workflows([task.workflow])[0] if task and task.workflow else None

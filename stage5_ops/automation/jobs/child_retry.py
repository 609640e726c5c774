"""Explains why a child run can't be retried by itself. The script `retry` enforces that. Internal.

Its step would not take the result, and the retry would bypass the step's approval and `atOnce`.
"""

from common.domain.phrases import phrase
from common.domain.stage5.steps import OPEN
from common.store.tasks import TaskStore
from common.store.workflows import StoredWorkflow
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
    if not (own and run) or run is own:
        return ""
    english = (
        "{} is a child run, and its step has ended. Retry the outer run, which continues it: `dts workflow retry {}`"
    )
    return phrase("nested.retry-outer", english, own.workflow_id, run.workflow_id)


def _run_of(store: TaskStore, task_id: str) -> StoredWorkflow | None:
    task = store.get(task_id)
    return store.workflows([task.workflow])[0] if task and task.workflow else None

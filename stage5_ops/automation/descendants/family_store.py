"""Reads who descends from whom, and passes cancels on (scripts/descendants.lua)."""

from collections.abc import Sequence

from common.domain.task import Task
from common.features.stage5.family import Family
from common.features.stage5.jobs.origin import Origin
from common.features.stage5.teams.stored_run import StoredRun
from common.redis_client.connect import redis_errors
from common.store.tasks import TaskStore
from stage5_ops.automation.descendants.keys import CANCELS
from stage5_ops.base.runs import RunRef
from stage5_ops.base.store.runs import read_runs
from stage5_ops.base.store.tasks import StoredTask, read_tasks


def descends(
    store: TaskStore, ancestor_id: str, tasks: Sequence[str] = (), workflows: Sequence[str] = ()
) -> list[bool]:
    """Return for each of the tasks, and then for each of the workflows, whether it descends from a task in Redis.

    All attempts of that task count. It does not descend from itself, and neither does an unknown id.
    """
    fields = StoredRun.ancestry, StoredRun.created_at, StoredTask.workflow_id
    ancestor, *stored = read_tasks(store, [ancestor_id, *tasks], *fields, strict=False)
    places = {task_id: (task.ancestry, task.workflow_id) for task_id, task in zip(tasks, stored, strict=True)}
    missing = [task_id for task_id, task in zip(tasks, stored, strict=True) if not task.created_at]
    for task in store.get_many_or_errors(missing) if missing else ():
        # After a restore, the archive can have older tasks whose paths were given out again.
        if isinstance(task, Task) and task.created_at >= ancestor.created_at:
            places[task.task_id] = task.family.path, task.workflow
    wanted = [*(places[task_id] for task_id in tasks), *(("", workflow) for workflow in workflows)]
    # An item has no path until it submits tasks itself.
    run_ids = list({workflow for path, workflow in wanted if workflow and not path})
    runs = filter(None, store.workflows(run_ids) if run_ids else ())
    of_runs = {run.workflow_id: run.ancestry for run in runs if run.created_at >= ancestor.created_at}
    above, paths = ancestor.ancestry, (path or of_runs.get(workflow, "") for path, workflow in wanted)
    return [bool(above) and path != above and path.startswith(above) for path in paths]


def pass_cancels_on(store: TaskStore, by: str) -> bool:
    """Cancel the next batch of the descendants of cancelled tasks. Returns whether there was one."""
    with redis_errors():
        if not store.redis.exists(store.keys.namespace + CANCELS):
            return False
    store.cancel_together([], by)
    return True


def ancestors_of(store: TaskStore, ref: RunRef) -> dict[str, str]:
    """Return the fields that name the ancestors of a descendant in its notifications; nothing for other work."""
    (run,) = read_runs(store, [ref], StoredRun.ancestry, StoredRun.submitted_by, StoredTask.origin_json, strict=False)
    if not (run.submitted_by and run.ancestry):
        return {}
    job, first = Origin.of(run.origin_json).job, Family.of(run.fields).first_ancestor
    return {"submittedBy": run.submitted_by, "firstAncestor": first, "job": job.job_id if job else ""}

"""The part of the start gate that gives a task the variables about its run, like name and link.

They are not stored in `env`, so a copy of the task does not inherit them, and runs still share the workers of `reuse`.
A task with `reuse` also gets its group here, which depends on the same run.
"""

from collections.abc import Sequence

from common.features.stage5.jobs.job_run import GRANTED_VARIABLES
from common.features.stage5.teams.stored_run import StoredRun
from common.features.stage5.trust import REUSE_GROUP
from common.features.workflows.store import StoredWorkflow
from common.store.tasks import TaskStore
from common.text.formatting import compact_json
from dts_client.task_rules import UNTYPED_JOB
from stage5_ops.automation.jobs.flows.reuse_groups import reuse_group
from stage5_ops.automation.jobs.untyped import untyped_jobs
from stage5_ops.base.runs import RunRef
from stage5_ops.base.store.runs import read_workflows
from stage5_ops.base.store.tasks import StoredTask, read_tasks

_FIELDS = (
    *(StoredWorkflow.workflow_id, StoredWorkflow.parent, StoredWorkflow.first_due_start),
    *(StoredRun.job_id, StoredRun.job_number_text, StoredRun.due_start, StoredRun.followed_name),
    *(StoredRun.source, StoredRun.created_at, StoredRun.job_revision, StoredRun.job_started_by),
)


def add_run_variables(store: TaskStore, console_url: str, hashes: Sequence[dict[str, str]]) -> None:
    """Add the variables to the hashes of tasks that are about to start, but not to the store. Raises Unavailable."""
    tasks = [StoredTask(fields) for fields in hashes]
    workflows = _outermost(store, {task.workflow_id for task in tasks if task.workflow_id})
    untyped = untyped_jobs(store, tasks)
    for fields, task in zip(hashes, tasks, strict=True):
        run = workflows.get(task.workflow_id, task)
        ref = RunRef("workflow", run.workflow_id) if run.workflow_id else RunRef("task", task.task_id)
        name = f"{run.job_id}#{run.job_number_text}" if run.job_number_text else ""
        variables = _variables("TASK_RUN", ref, name, console_url)
        match (run.due_start or run.first_due_start).split():
            case [_, followed, _]:
                variables |= _variables("TASK_AFTER_RUN", RunRef.parse(followed), run.followed_name, console_url)
        if task.task_id in untyped:
            variables[UNTYPED_JOB] = untyped[task.task_id]
        fields[GRANTED_VARIABLES] = compact_json(variables)
        if task.wants_worker:
            fields[REUSE_GROUP] = reuse_group(task, run)


def _variables(variable: str, run: RunRef, name: str, console_url: str) -> dict[str, str]:
    link = {f"{variable}_URL": console_url.rstrip("/") + run.page} if console_url else {}
    return {variable: name or run.id, **link}


def _outermost(store: TaskStore, ids: set[str], levels: int = 20) -> dict[str, StoredWorkflow]:
    """Return each of these workflows or, for a child run, the outermost run around it.

    `levels` ends the search if damaged data form a circle.
    """
    if not (ids and levels):
        return {}
    runs = {run.workflow_id: run for run in read_workflows(store, ids, *_FIELDS, strict=False) if run.workflow_id}
    parents = {run_id: run.parent for run_id, run in runs.items() if run.parent}
    steps = read_tasks(store, parents.values(), StoredTask.workflow_id, strict=False)
    outer = _outermost(store, {step.workflow_id for step in steps}, levels - 1)
    return runs | {child: outer.get(step.workflow_id, runs[child]) for child, step in zip(parents, steps, strict=True)}

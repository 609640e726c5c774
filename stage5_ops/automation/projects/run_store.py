"""Finds the unfinished runs that keep a project from being added or removed. Raises Unavailable."""

import re
from collections.abc import Iterable

from common.domain.status import Status
from common.features.workflows.store import StoredWorkflow
from common.redis_client.connect import redis_errors
from common.redis_client.fields import text_field
from common.store.tasks import TaskStore
from stage5_ops.base.store.field_reads import read_fields
from stage5_ops.base.store.runs import read_workflows
from stage5_ops.base.store.tasks import StoredTask

UNFINISHED = [status for status in Status if not status.final]
MOST_CHECKED = 20_000
"""How many unfinished tasks of `default` can be read within the time limit of one request."""


class _Task(StoredTask):
    secrets_json = text_field("secrets")
    secret_files_json = text_field("secretFiles")


def count_unfinished(store: TaskStore, project: str) -> int:
    """Return how many tasks of a project other than `default` have not ended."""
    with redis_errors(), store.redis.pipeline(transaction=True) as pipe:
        for status in UNFINISHED:
            pipe.zcard(store.keys.of_project(project, store.keys.index(status)))
        return sum(pipe.execute())


def runs_using(store: TaskStore, prefix: str, projects: Iterable[str]) -> list[str] | None:
    """Return the unfinished runs of `default` whose id, job, steps or secrets have a prefix.

    `projects` are the other projects. Returns None if there are too many tasks to check.
    """
    keys, others = store.keys, list(projects)
    with redis_errors(), store.redis.pipeline(transaction=True) as pipe:
        total = sum(store.redis.zcard(keys.index(status)) for status in UNFINISHED)
        if total - sum(count_unfinished(store, project) for project in others) > MOST_CHECKED:
            return None
        for index in map(keys.index, UNFINISHED):
            pipe.zdiff([index, *(keys.of_project(project, index) for project in others)])
        ids = [task_id for members in pipe.execute() for task_id in members]
    fields = (
        _Task.task_id,
        _Task.workflow_id,
        _Task.job_id,
        _Task.plan_json,
        _Task.secrets_json,
        _Task.secret_files_json,
    )
    tasks = [*map(_Task, read_fields(store.redis, map(keys.task, ids), fields, strict=False))]
    found = {
        task.workflow_id or task.task_id
        for task in tasks
        if task.task_id.startswith(prefix)
        or task.job_id.startswith(prefix)
        or re.search(f'"job": ?"{prefix}', task.plan_json)
        or f'"{prefix}' in task.secrets_json + task.secret_files_json
    }
    names = list({task.workflow_id for task in tasks} - {""})
    workflows = zip(names, read_workflows(store, names, StoredWorkflow.job_id, strict=False), strict=True)
    return sorted(found.union(name for name, workflow in workflows if workflow.job_id.startswith(prefix)))

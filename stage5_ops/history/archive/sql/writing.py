"""Stores tasks and workflows. The caller's transaction holds the lock of writers."""

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

import sqlalchemy as sa

from stage5_ops.history.archive.sql import counts, lookups, rows, run_numbers, schema
from stage5_ops.history.archive.sql.records import ArchivedTask, ArchivedWorkflow, TaskKey
from stage5_ops.history.archive.sql.search import text_index
from stage5_ops.history.archive.sql.statements import delete_in, insert, upsert


class Encoded(NamedTuple):
    """A task with the values of its rows."""

    task: ArchivedTask
    row: rows.Row
    body: bytes
    tags: set[str]


def encode(tasks: Sequence[ArchivedTask]) -> dict[TaskKey, Encoded]:
    """Return the highest revision of each task. Call it before the transaction, so that other writers needn't wait."""
    return {
        task.key: Encoded(
            task, rows.task_row(task), rows.pack([dict(task.fields), list(task.history)]), rows.tags_of(task)
        )
        for task in sorted(tasks, key=lambda task: task.revision)
    }


def store(connection: sa.Connection, tasks: Mapping[TaskKey, Encoded], workflows: Sequence[ArchivedWorkflow]) -> None:
    """See ArchiveDatabase.store."""
    known = lookups.task_rows(connection, tasks)
    changed = {
        key: encoded_task
        for key, encoded_task in tasks.items()
        if key not in known or known[key].revision < encoded_task.task.revision
    }
    _store_workflows(connection, workflows)
    by_id = _store_tasks(connection, changed, known) if changed else {}
    keys = {TaskKey(workflow.workflow_id, workflow.created_ms) for workflow in workflows}
    _store_runs(connection, by_id, keys)


def _store_workflows(connection: sa.Connection, workflows: Sequence[ArchivedWorkflow]) -> None:
    known = lookups.workflow_rows(connection, (workflow.workflow_id for workflow in workflows))
    values = [
        {
            "workflow_id": workflow.workflow_id,
            "created_ms": workflow.created_ms,
            "revision": workflow.revision,
            "job": workflow.stored.job_id[: rows.MAX_INDEXED] or None,
            "project": workflow.stored.project_text[: rows.MAX_INDEXED],
            "body": rows.pack(dict(workflow.fields)),
        }
        for workflow in sorted(workflows, key=lambda one: one.revision)
        if (old := known.get(TaskKey(workflow.workflow_id, workflow.created_ms))) is None
        or old.revision <= workflow.revision
    ]
    upsert(connection, schema.workflows, values)


def _store_tasks(
    connection: sa.Connection, tasks: Mapping[TaskKey, Encoded], known: Mapping[TaskKey, Any]
) -> dict[int, ArchivedTask]:
    """Return the tasks by the ids of their rows."""
    last = connection.scalar(sa.select(sa.func.max(schema.tasks.c.id))) or 0
    encoded = {
        known[key].id if key in known else (last := last + 1): encoded_task for key, encoded_task in tasks.items()
    }
    by_id = {row_id: encoded_task.task for row_id, encoded_task in encoded.items()}
    replaced = [known[key] for key in tasks if key in known]
    # The objects of earlier attempts are kept.
    prefixes = {row.id: row.prefix for row in replaced}
    values = [
        encoded_task.row | {"id": at, "prefix": encoded_task.row["prefix"] or prefixes.get(at)}
        for at, encoded_task in encoded.items()
    ]
    upsert(connection, schema.tasks, values)
    upsert(
        connection,
        schema.task_bodies,
        [{"task": at, "body": encoded_task.body} for at, encoded_task in encoded.items()],
    )
    delete_in(connection, schema.task_tags.c.task, [row.id for row in replaced])
    tags = [{"task": row_id, "tag": tag} for row_id, encoded_task in encoded.items() for tag in encoded_task.tags]
    insert(connection, schema.task_tags, tags)
    outputs = [
        {"task": row_id, "attempt": output.attempt, "size": output.size, "key": output.key, "data": output.data}
        for row_id, task in by_id.items()
        for output in task.outputs
    ]
    upsert(connection, schema.outputs, outputs)
    texts = [
        (at, output.attempt, output.excerpt)
        for at, task in by_id.items()
        for output in task.outputs
        if output.excerpt is not None
    ]
    text_index.store(connection, texts)
    upsert(connection, schema.jobs, [{"job": job} for job in {row["job"] for row in values} if job])
    changes = Counter(day for task in by_id.values() for day in counts.days_of(task))
    changes.subtract(day for row in replaced for day in counts.days_of(row))
    counts.add(connection, changes)
    return by_id


def _store_runs(connection: sa.Connection, tasks: Mapping[int, ArchivedTask], workflows: set[TaskKey]) -> None:
    """Write the runs among these tasks and workflows, and those that the tasks are a part of."""
    parents = {task.key: TaskKey(task.stored.workflow_id, task.created_ms) for task in tasks.values()}
    touched = workflows | {key for key in parents.values() if key.task_id}
    stored = lookups.workflow_rows(connection, (key.task_id for key in touched))
    jobs = {key: row.job for key, row in stored.items()}
    runs = {at: run for at, task in tasks.items() if (run := rows.task_run(task, jobs.get(parents[task.key])))}
    whole = {
        key: lookups.load_workflow(stored[key])
        for key in touched & stored.keys()
        if rows.is_run(key.task_id, jobs[key])
    }
    upsert(connection, schema.runs, [*runs.values(), *_workflow_runs(connection, whole)])
    numbers = [row for at in runs for row in run_numbers.tag_rows("task", tasks[at].stored, at)]
    # Of those just stored, because storing a task again has deleted its tags.
    a_task = {parents[task.key]: at for at, task in tasks.items()}
    for key in whole.keys() & a_task.keys():
        numbers += run_numbers.tag_rows("workflow", whole[key].stored, a_task[key])
    upsert(connection, schema.task_tags, numbers)


def _workflow_runs(connection: sa.Connection, workflows: Mapping[TaskKey, ArchivedWorkflow]) -> list[rows.Row]:
    """Return their rows in `runs`. The items of `forEach` are only counted, or each batch of them would read all."""
    members = lookups.member_rows(
        connection, (key for key, workflow in workflows.items() if workflow.stored.step_names is None)
    )
    sizes = {key: len(group) for key, group in members.items()}
    for key in workflows.keys() - members.keys():
        steps = [TaskKey(f"{key.task_id}.{name}", key.created_ms) for name in workflows[key].stored.step_names or ()]
        members[key] = list(lookups.task_rows(connection, steps).values())
        sizes[key] = lookups.count_members(connection, key)
    every = [row for group in members.values() for row in group]
    loaded = dict(
        zip((row.id for row in every), lookups.load_tasks(connection, every, with_outputs=False), strict=True)
    )
    return [
        rows.workflow_run(workflows[key], [loaded[row.id] for row in group], sizes[key])
        for key, group in members.items()
    ]

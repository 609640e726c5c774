"""Adds the runs in the archive to those that Redis has of a job."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from common.domain.ids import name_of
from common.domain.status import Status
from common.features.queries.search import IndexEntry, entry_of
from common.features.stage5.teams.indexes import RunScope
from common.features.workflows.store import StoredWorkflow
from common.store.tasks import TaskStore
from common.text.timestamps import from_ms
from stage5_ops.base.runs import Run, RunRef
from stage5_ops.base.store.runs import read_workflows
from stage5_ops.history.archive.reading.source import ArchiveSource, key_of
from stage5_ops.history.archive.sql.records import ArchivedRun, TaskKey
from stage5_ops.history.archive.store.tasks import MarkedTask, read_marked
from stage5_ops.history.runs.records import RunPage, RunQuery, decode_run

if TYPE_CHECKING:
    from stage5_ops.history.archive.sql.database import ArchiveDatabase

Fields = Mapping[str, Any]


def with_archived(
    source: ArchiveSource, live: dict[str, RunPage], query: RunQuery, scope: RunScope | None
) -> dict[str, RunPage]:
    """Return the page of each job, given that from Redis. Raises ArchiveUnavailable."""
    border = source.border()
    lacking = [job for job, page in live.items() if border and not _suffices(page, query, border)]
    if not lacking:
        return live
    whole, (time, member) = query.detail == "whole", query.after

    def read(database: ArchiveDatabase) -> dict[str, RunPage]:
        before = (min(int(time[:20]), 2**62), member) if member else None
        rows = database.runs_of_jobs(lacking, query.count + 1, before)
        rows |= {
            job: _with_moved(database, job, live[job], query.count + 1, before) for job in lacking if live[job].moved
        }
        if scope:
            foreign = database.newest_foreign_runs((job for job in lacking if rows[job]), scope)
            rows = {job: [row for row in own if row.created_ms > foreign[job]] for job, own in rows.items()}
        merged = {job: _merged(live[job], rows[job], query) for job in lacking}
        detailed = [] if query.detail == "ended" else [runs for runs, _ in merged.values()]
        chosen = [run for runs in detailed for run in runs if isinstance(run, ArchivedRun)]
        details = _details(database, chosen, with_causes=whole) if chosen else {}
        return {
            job: replace(live[job], runs=[_run(run, details) for run in runs], cursor=cursor)
            for job, (runs, cursor) in merged.items()
        }

    return live | source.ask(read)


def jobs_of_run(store: TaskStore, source: ArchiveSource, run: RunRef) -> list[str]:
    """Return the job of a workflow, or those of a task and of its workflow. Raises ArchiveUnavailable."""
    if run.kind != "task":
        return _workflow_job(store, source, run.id, None)
    (task,) = read_marked(store, [run.id], MarkedTask.created_at, MarkedTask.job_id, MarkedTask.workflow_id)
    if not task.fields and (row := source.newest([run.id]).get(run.id)):
        task = MarkedTask(row.fields)
    if task.is_deleted:
        return []
    outer = _workflow_job(store, source, task.workflow_id, key_of(task.workflow_id, task)) if task.workflow_id else []
    return [task.job_id, *outer] if task.job_id else outer


def _workflow_job(store: TaskStore, source: ArchiveSource, workflow_id: str, key: TaskKey | None) -> list[str]:
    """Return the job of the workflow with this key, or of the newest with this id."""
    (live,) = read_workflows(store, [workflow_id], StoredWorkflow.created_at, StoredWorkflow.job_id, strict=False)
    found: StoredWorkflow | None
    if live.created_at and key in (None, key_of(workflow_id, live)):
        found = live
    elif key:
        row = source.ask(lambda database: database.workflows_by_key([key])).get(key)
        found = row.stored if row else None
    else:
        (found,) = store.workflows([workflow_id])
    return [found.job_id] if found and found.job_id else []


def _with_moved(
    database: ArchiveDatabase, job: str, live: RunPage, count: int, before: tuple[int, str] | None
) -> list[ArchivedRun]:
    """Return at least the `count` newest rows before a position, of a job whose runs are not all sorted by time."""
    rows = database.runs_of_jobs([job], count + len(live.moved), before)[job]
    if before is None:
        return rows
    # These belong after the cursor, but the archive has them before it.
    hidden = [
        (position, run, at) for run, (position, at) in live.moved.items() if (position, run) < before <= (at, run)
    ]
    for _, run, at in sorted(hidden)[-count:]:
        rows += [row for row in database.runs_of_jobs([job], 1, (int(at), f"{run}~"))[job] if row.run == run]
    return [row for row in rows if live.place(row.run, row.created_ms) < IndexEntry(*before)]


def _suffices(live: RunPage, query: RunQuery, border: float) -> bool:
    """Return whether all runs that were asked for are newer than those that have left Redis."""
    if query.detail == "ended" and live.runs:
        return live.place_of(live.runs[0]).score > border
    return bool(live.cursor) and entry_of(live.cursor).score > border


def _merged(live: RunPage, rows: Sequence[ArchivedRun], query: RunQuery) -> tuple[list[Run | ArchivedRun], str]:
    """Return the runs of a page, and its cursor."""
    runs: dict[IndexEntry, Run | ArchivedRun] = {live.place(row.run, row.created_ms): row for row in rows}
    runs |= {live.place_of(run): run for run in live.runs if not run.deleted}
    end = entry_of(live.cursor) if live.cursor else None
    positions = sorted((at for at in runs if end is None or at >= end), reverse=True)
    end = positions[query.count - 1] if len(positions) > query.count else end
    found = [runs[at] for at in positions[: query.count]]
    ended = [run for run in found if Status(run.status).final]
    # The result of a run that the archive has deleted, too.
    deleted = [] if ended else [run for run in live.runs if run.deleted]
    return [*ended, *deleted][:1] if query.detail == "ended" else [*found, *deleted], str(end or "")


def _run(row: Run | ArchivedRun, details: Mapping[ArchivedRun, Fields]) -> Run:
    if isinstance(row, Run):
        return row
    times = {"createdAt": row.created_ms, "startedAt": row.started_ms, "finishedAt": row.finished_ms}
    fields = {**details.get(row, {}), **{name: from_ms(ms) if ms else "" for name, ms in times.items()}}
    return decode_run(RunRef.parse(row.run), Status(row.status), fields)


def _details(database: ArchiveDatabase, rows: Sequence[ArchivedRun], *, with_causes: bool) -> dict[ArchivedRun, Fields]:
    """Return the hash of each run. `with_causes`: for a workflow, with the reason of a task that failed."""
    keys = {row: TaskKey(RunRef.parse(row.run).id, row.created_ms) for row in rows}
    workflows = database.workflows_by_key(
        [key for row, key in keys.items() if RunRef.parse(row.run).kind == "workflow"]
    )
    members = {
        key: [TaskKey(task_id, key.created_ms) for task_id in workflows[key].stored.task_ids]
        for row, key in keys.items()
        if key in workflows and (workflows[key].stored.had_warnings or (with_causes and row.status != Status.SUCCESS))
    }
    wanted = [task for key in keys.values() for task in (members.get(key, ()) if key in workflows else [key])]
    tasks = database.tasks(wanted, with_outputs=False)

    def fields(key: TaskKey) -> Fields:
        if key not in workflows:
            return tasks[key].fields if key in tasks else {}
        own = [tasks[task] for task in members.get(key, ()) if task in tasks]
        cause = next((task.fields for task in own if task.status == Status.FAILED and not task.stored.cause), {})
        warned = [task for task in own if task.status == Status.SUCCESS and task.stored.warnings_json]
        return {
            **workflows[key].fields,
            "reason": cause.get("reason", ""),
            "exitCode": cause.get("exitCode", ""),
            "warnedTasks": [(name_of(task.task_id, key.task_id), task.stored.warnings_json) for task in warned],
        }

    return {row: fields(key) for row, key in keys.items()}

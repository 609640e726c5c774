"""What `dts retry` says about older revisions and releases, and about progress."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from functools import cache, partial
from typing import Any

from common.domain.errors import DtsError
from common.features.stage5.jobs.revisions import SEARCHED, older_revision_notes, retried_runs
from common.features.stage5.run_warnings import AT_START, NEWER_RUN
from common.features.workflows.answers import StepDocument, WorkflowDocument
from common.features.workflows.retry_progress import AFRESH, drops_progress
from common.features.workflows.steps import with_steps
from dts_client.jobs import PATH
from dts_client.json_types import Document
from dts_client.resources import read_item
from dts_tools.cli.api_task import json_of
from dts_tools.cli.connection import TaskConnection
from dts_tools.cli.steps import find_workflow

CHECKED = 100
"""How many tasks of one command are looked up. Each takes a request."""


def revision_notes(connection: TaskConnection, *, task_ids: Sequence[str] = (), workflow_id: str = "") -> list[str]:
    """Return the notes for a retry; none if a request fails. Ask about a workflow before its retry."""
    read_workflow = cache(partial(find_workflow, connection))

    def read_task(task_id: str) -> Mapping[str, Any] | None:
        task = connection.tasks.get(task_id)
        return json_of(task) if task else None

    def read_job(job_id: str) -> Document | None:
        return read_item(connection.http, PATH, job_id)

    def read_steps(run_id: str) -> WorkflowDocument | None:
        return with_steps(found) if (found := read_workflow(run_id)) else None

    def runs(tasks: Sequence[Mapping[str, Any]]) -> Iterator[Mapping[str, Any] | None]:
        yield read_steps(workflow_id) if workflow_id else None
        for task in tasks:
            yield task
            if task.get("workflow") and (around := read_workflow(task["workflow"])):
                own = (entry for entry in around["tasks"] if entry["taskId"] == task["taskId"])
                yield from (read_steps(entry["child"]) for entry in own if entry.get("child"))

    with suppress(DtsError):
        tasks = list(filter(None, map(read_task, task_ids[:CHECKED])))
        parts = [part for run in runs(tasks) if run for part in retried_runs(run, read_task, read_steps)]
        # Tasks are looked up after their retry, when the steps behind them wait, run, or are skipped again.
        run_ids = sorted({task["workflow"] for task in tasks if task.get("workflow")})
        for run in filter(None, map(read_steps, run_ids[:SEARCHED])):
            parts += retried_runs(run, read_task, read_steps, ("PENDING", "RUNNING", "CANCELLED"))
        return older_revision_notes(parts, read_job)
    return []


def retry_warnings(connection: TaskConnection, *, task_ids: Sequence[str] = (), workflow_id: str = "") -> Iterator[str]:
    """Yield the warnings that retries have given to this workflow, or to these tasks and their workflows."""
    with suppress(DtsError):
        tasks = [task for task in map(connection.tasks.get, task_ids[:CHECKED]) if task]
        for task in tasks:
            yield from (f"Warning: {own.message}." for own in task.warnings if own.kind in AT_START)
        run_ids = {workflow_id, *(task.workflow for task in tasks)}
        for run_id in sorted(filter(None, run_ids)):
            for warning in (connection.tasks.workflow(run_id) or {}).get("warnings", ()):
                if warning["kind"] in (NEWER_RUN, *AT_START):
                    yield f"Warning: {warning['message']}."


def old_code_notes(connection: TaskConnection, *, task_ids: Sequence[str] = (), workflow_id: str = "") -> list[str]:
    """Return a note if a retry runs stored files that could be replaced. Ask about a workflow before its retry."""
    with suppress(DtsError):
        if workflow_id and (run := find_workflow(connection, workflow_id)):
            task_ids = [step["taskId"] for step in run["tasks"] if step["status"] == "FAILED"]
        for task in map(connection.tasks.get, task_ids[:CHECKED]):
            if task and task.spec.files and not task.job:
                advice = f"To use the code on your disk: `dts retry {task.task_id} --include PATH`"
                return [f"This retry keeps the old code, which is stored with the task. {advice}."]
    return []


def progress_notes(connection: TaskConnection, *, task_ids: Sequence[str] = (), workflow_id: str = "") -> list[str]:
    """Return a note if a retry drops progress. Ask before the retry."""

    @cache
    def tasks_of(run_id: str) -> list[StepDocument]:
        return run["tasks"] if run_id and (run := find_workflow(connection, run_id)) else []

    with suppress(DtsError):
        steps = list(tasks_of(workflow_id))
        for task_id in task_ids[:CHECKED]:
            if not (task := connection.tasks.get(task_id)):
                continue
            if task.progress:
                return [AFRESH]
            # A step is retried with its items, or with its child run.
            steps += [step for step in tasks_of(task.workflow) if f"{step['taskId']}.".startswith(f"{task_id}.")]
        if drops_progress(steps, tasks_of):
            return [AFRESH]
    return []

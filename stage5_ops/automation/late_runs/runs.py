"""Decides whether tasks and workflows are late.

What a run's status was at a past time can't change. So the decision needs no script, and is the same whenever a
task-manager makes it. The exception is a command that ended in time while its report waited: it is late only if it is
checked before the report arrives.
"""

from typing import Any

from common.domain.status import FINAL, Status
from common.features.queries.documents import NO_DECISION
from common.features.stage5.teams.stored_run import StoredRun
from common.features.workflows.steps import step_name
from common.store.tasks import TaskStore
from common.text.timestamps import to_seconds
from stage5_ops.automation.late_runs.model import LateRun, stamp
from stage5_ops.base.runs import Run
from stage5_ops.base.store.tasks import StoredTask

FIELDS = (
    *(StoredRun.late_at, StoredRun.late_after, StoredRun.late, StoredRun.job_id, StoredRun.job_number),
    *(StoredRun.warnings_json, StoredTask.status, StoredTask.finished_at, StoredTask.approval_json),
    StoredRun.project_text,
)
"""The fields of a run's hash that checks need."""
NAMED = 10
"""How many steps of a workflow a notification names."""


def ended_by(store: TaskStore, run: Run, time: str) -> bool:
    """Return whether all tasks of a run had ended at that time, even if they were retried afterwards."""
    return all(
        (task.status.final and "" < task.finished_at <= time) or _was_final(store, task_id, time)
        for task_id, task in run.tasks.items()
    )


def details(store: TaskStore, run: Run) -> dict[str, Any]:
    """Return what the notification says about a late run: where it is, or why it waits."""
    found: dict[str, Any] = {"status": run.status, "finishedAt": run.finished_at or None}
    unfinished = {task_id: task for task_id, task in run.tasks.items() if not task.status.final}
    if run.ref.kind == "workflow":
        names = list(dict.fromkeys(step_name(task.name) for task in unfinished.values()))
        found["unfinished"] = ", ".join(names[:NAMED] + (["…"] if names[NAMED:] else []))
    first = next((task_id for task_id, task in unfinished.items() if not task.waits_for), None)
    if first and (task := store.get(first)):
        found |= {"reason": task.waiting or NO_DECISION} if task.status is Status.PENDING else {"agent": task.agent}
    return found


def late_run(run: Run, stored: StoredRun, now: float) -> LateRun:
    """Return the entry of a run that was found late."""
    return LateRun(
        kind=run.ref.kind,
        id=run.ref.id,
        job=run.job_id or None,
        due_at=stamp(to_seconds(stored.late_at) - float(stored.late_after)),
        late_at=stored.late_at,
        noticed_at=stamp(now),
        open=not run.status.final,
        status=run.status,
        has_warnings=bool(run.warnings),
        waits_for_approval=run.waits_for_approval,
        project=stored.project,
        number=run.number or None,
        finished_at=run.finished_at or None,
    )


def _was_final(store: TaskStore, task_id: str, time: str) -> bool:
    before = [entry for entry in store.history(task_id) if entry.get("at", "") <= time]
    return bool(before) and before[-1].get("to") in FINAL

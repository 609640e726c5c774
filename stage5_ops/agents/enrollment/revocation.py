"""Revokes a joined agent, and says what becomes of its tasks. A dry run is the same call to the store."""

from typing import Literal

from common.domain.status import Answer, Status
from common.domain.task import Task
from common.features.stage5.teams.scope import in_scope
from common.store.tasks import TaskStore
from stage5_ops.agents.enrollment.documents import AffectedTask, RevocationResult, RevokedAgent
from stage5_ops.agents.enrollment.identity_store import Identities
from stage5_ops.agents.presence.store import Presence


def revoke(store: TaskStore, agent: str, by: str, *, dry_run: bool) -> RevocationResult:
    """Revoke an agent, or only find out what that would do. Raises Unavailable and Unanswered."""
    revocation = Identities(store.redis, store.keys).revoke(agent, by, store.max_lost, dry_run=dry_run)
    if revocation.answer is not Answer.NOT_FOUND and not dry_run:
        Presence(store.redis, store.keys).revoked(agent)
    found = store.get_many_or_errors(list(revocation.next_statuses))
    tasks = [task for task in found if isinstance(task, Task)]
    listed = [_affected(task, revocation.next_statuses[task.task_id]) for task in tasks if in_scope(task.project)]
    document = RevokedAgent(agent=agent)
    if revocation.is_local:
        document["local"] = True
    if listed:
        document["tasks"] = listed
    if hidden := len(tasks) - len(listed):
        document["guestTasks"] = hidden
    return {"answer": str(revocation.answer), "revoked": document}


def _affected(task: Task, next_status: Status) -> AffectedTask:
    name = task.spec.name or task.task_id
    if task.job and task.job.number:
        step = f" {task.spec.name}" if task.workflow else ""
        name = f"{task.job.job_id}#{task.job.number}{step}"
    return {
        "taskId": task.task_id,
        "name": name,
        "outcome": _outcome(task, next_status),
        "waitUntil": task.wait_until if task.status is Status.RUNNING and task.wait_until else None,
    }


def _outcome(task: Task, next_status: Status) -> Literal["moves", "restarts", "fails", "cancelled"]:
    if next_status is Status.FAILED:
        return "fails"
    if next_status is Status.CANCELLED:
        return "cancelled"
    return "restarts" if task.status is Status.RUNNING else "moves"

"""Revokes a joined agent, and says what becomes of its tasks. A dry run is the same call to the store."""

from typing import Literal

from common.domain.status import Answer, Status
from common.domain.task import Task
from common.features.queries.overview import AGENT_LABEL
from common.features.stage5.teams.scope import in_scope
from common.redis_client.fields import text_field
from common.store.tasks import TaskStore
from common.text.formatting import json_object
from stage5_ops.agents.enrollment.documents import AffectedTask, RevocationResult, RevokedAgent
from stage5_ops.agents.enrollment.identity_store import Identities
from stage5_ops.agents.presence.store import Presence
from stage5_ops.base.store.tasks import scan_tasks

LISTED_WAITING_TASKS = 20
_LABELS = text_field("labels")
_DEFAULT_NAME = "task"


def revoke(store: TaskStore, agent: str, by: str, *, dry_run: bool) -> RevocationResult:
    """Revoke an agent, or only find out what that would do. Raises Unavailable and Unanswered."""
    revocation = Identities(store.redis, store.keys).revoke(agent, by, store.max_lost, dry_run=dry_run)
    if revocation.answer is not Answer.NOT_FOUND and not dry_run:
        Presence(store.redis, store.keys).revoked(agent)
    found = store.get_many_or_errors(list(revocation.next_statuses))
    tasks = [task for task in found if isinstance(task, Task)]
    listed = [_affected(task, revocation.next_statuses[task.task_id]) for task in tasks if in_scope(task.project)]
    hidden = len(tasks) - len(listed)
    is_known = revocation.answer is not Answer.NOT_FOUND
    pinned = _waiting_for(store, agent) if is_known else []
    stranded = [task for task in pinned if in_scope(task.project) and task.task_id not in revocation.next_statuses]
    listed += [_affected(task, Status.PENDING) for task in stranded[:LISTED_WAITING_TASKS]]
    document = RevokedAgent(agent=agent)
    if revocation.is_local:
        document["local"] = True
    if listed:
        document["tasks"] = listed
    if hidden:
        document["guestTasks"] = hidden
    if more := len(stranded[LISTED_WAITING_TASKS:]):
        document["moreStrandedTasks"] = more
    return {"answer": str(revocation.answer), "revoked": document}


def _waiting_for(store: TaskStore, agent: str) -> list[Task]:
    """Return the waiting tasks that only this agent may run. It reads the labels of all waiting tasks."""
    pinned = []
    for task_id, task in scan_tasks(store, [Status.PENDING], _LABELS):
        labels = json_object(task.fields.get(_LABELS.name, ""))
        if labels.get(AGENT_LABEL) == agent:
            pinned.append(task_id)
    return [task for task in store.get_many_or_errors(pinned) if isinstance(task, Task)]


def _affected(task: Task, next_status: Status) -> AffectedTask:
    is_unnamed = task.spec.name == _DEFAULT_NAME
    name = task.task_id if is_unnamed else task.spec.name
    if task.job and task.job.number:
        step = f" {task.spec.name}" if task.workflow else ""
        name = f"{task.job.job_id}#{task.job.number}{step}"
    return {
        "taskId": task.task_id,
        "name": name,
        "outcome": _outcome(task, next_status),
        "waitUntil": task.wait_until if task.status is Status.RUNNING and task.wait_until else None,
    }


def _outcome(task: Task, next_status: Status) -> Literal["moves", "restarts", "fails", "cancelled", "stranded"]:
    if next_status is Status.FAILED:
        return "fails"
    if next_status is Status.CANCELLED:
        return "cancelled"
    if AGENT_LABEL in task.spec.labels:
        # It returns to the queue, where the leader fails it because its agent is gone.
        return "fails" if task.status is Status.RUNNING else "stranded"
    return "restarts" if task.status is Status.RUNNING else "moves"

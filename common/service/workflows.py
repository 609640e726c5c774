"""The operations on workflows."""

from collections.abc import Sequence

from common.domain.errors import InvalidWorkflow, QueueFull, Unavailable
from common.domain.notify import NotifyValue, is_hidden, list_receivers
from common.domain.notify_headers import HIDDEN_URL
from common.domain.status import Answer, Status
from common.domain.versions import features_used
from common.domain.workflows.dependencies import RETRIED, WorkflowTaskState, workflow_status
from common.domain.workflows.expansion import task_id_of
from common.domain.workflows.workflow import Workflow, check_id
from common.process.tokens import Role
from common.service.audit import Audited
from common.service.codecs import ANSWER, SUBMITTED, TUPLE, WORKFLOW
from common.service.job_references import job_references
from common.service.operations import Document, Operations, changes, reads
from common.service.secrets import require_receivers, require_secrets
from common.store.tasks import TaskStore
from common.store.workflows import StoredWorkflow
from dts_client.status import Submitted

PATH = "/api/v1/workflows/{workflowId}"
TRIES = 1000
"""How many ids to try for a workflow that is submitted again."""
JOB_CHANGES = 10
"""How often to try again if a job is changed while a workflow that names it is submitted."""


def notify_fields(workflow: Workflow) -> list[NotifyValue | None]:
    """Return the `notify` field of a workflow, and those of its tasks."""
    return [workflow.notify, *(task.notify for task in workflow.tasks.values())]


def _require_features(store: TaskStore, _workflow_id: str, workflow: Workflow, _by: str) -> None:
    store.require(features_used(notify_fields(workflow), workflow.tasks.values(), [workflow]), InvalidWorkflow)
    require_secrets(store, workflow.tasks.values(), InvalidWorkflow)
    require_receivers(store, notify_fields(workflow), InvalidWorkflow)
    if any(is_hidden(one["url"]) for notify in notify_fields(workflow) for one in list_receivers(notify)):
        raise InvalidWorkflow(f"notify: {HIDDEN_URL}")


def store_workflow(store: TaskStore, workflow_id: str, workflow: Workflow, by: str) -> Submitted:
    """Like TaskStore.put_workflow, with the newest revision of each job that a task names. Raises InvalidWorkflow."""
    if not workflow.jobs:
        return store.put_workflow(workflow_id, workflow, by)
    if digest := store.workflow_digest(workflow_id):
        # The answer to a repeated request must not depend on what has happened to the jobs since.
        store.await_replicas()
        return Submitted(workflow_id, Answer.SAME if digest == workflow.digest() else Answer.CONFLICT)
    for _ in range(JOB_CHANGES):
        submitted = store.put_workflow(workflow_id, job_references(store).resolve(workflow, by), by)
        if submitted.answer is not Answer.STALE_STATE:
            return submitted
    raise Unavailable("nothing was submitted, because a job of this workflow keeps changing; try again")


class StoreWorkflows(Operations):
    """The operations on workflows."""

    @changes(
        "workflow.submit",
        Role.OPERATOR,
        "POST /api/v1/workflows",
        check=_require_features,
        first="id",
        forms={"workflow": WORKFLOW},
        result=SUBMITTED,
    )
    def submit_workflow(self, workflow_id: str, workflow: Workflow, by: str) -> Submitted:
        """Create all tasks of the workflow, or none: OK, SAME, CONFLICT or FULL."""
        return store_workflow(self._store, workflow_id, workflow, by)

    @reads(Role.VIEWER, f"GET {PATH}", first="id")
    def workflow(self, workflow_id: str) -> Document | None:
        """Get a workflow: its status, and how each of its tasks stands.

        Returns None if it does not exist.
        """
        (stored,) = self._store.workflows([workflow_id])
        return workflow_document(stored, self._store.members(stored), whole=True) if stored else None

    @reads(Role.VIEWER, "GET /api/v1/workflows", result=TUPLE)
    def workflows(self, limit: int, cursor: str = "") -> tuple[list[Document], str]:
        """List workflows, newest first.

        Returns up to `limit` of them without their tasks, and the next cursor ('' at the end).
        """
        found, following = self._store.workflow_page(limit, cursor)
        pairs = zip(found, self._store.members_of_each(found), strict=True)
        return [workflow_document(stored, members, whole=False) for stored, members in pairs], following

    @changes("workflow.cancel", Role.OPERATOR, f"DELETE {PATH}", first="id", result=ANSWER)
    def cancel_workflow(self, workflow_id: str, by: str, spared: str = "always") -> Answer:
        """See TaskStore.cancel_workflow."""
        return self._store.cancel_workflow(workflow_id, by, spared)

    # Not repeatable: a task could have failed again meanwhile, and would run once more.
    @changes("workflow.retry", Role.OPERATOR, f"POST {PATH}/retry", repeatable=False, first="id", result=ANSWER)
    def retry_workflow(self, workflow_id: str, by: str) -> Answer:
        """Run again what failed or was cancelled, and what was skipped because of that.

        Tasks with `when: always` or `when: failure` that need one of these are judged again, even if they succeeded.
        OK; STALE_STATE if nothing has failed so far, or a task that needs one of these is ready or running; TERMINAL,
        because it succeeded; NOT_FOUND.
        """
        # A repeated call may find nothing left to do, and write nothing.
        self._store.await_replicas()
        (stored,) = self._store.workflows([workflow_id])
        if stored is None:
            return Answer.NOT_FOUND
        tasks = self._store.members(stored)
        again = [task for task in tasks if task.status.final and task.how in RETRIED]
        if not again:
            return Answer.TERMINAL if workflow_status(tasks) is Status.SUCCESS else Answer.STALE_STATE
        answers = self._store.retry_together(_ids(workflow_id, again), by)
        return Answer.OK if any(answer.done for answer in answers) else Answer.STALE_STATE

    @changes(
        Audited("workflow.submit", changed=lambda _, new_id: [new_id] if new_id else []),
        Role.OPERATOR,
        repeatable=False,
        first="id",
    )
    def repeat_workflow(self, workflow_id: str, by: str) -> str:
        """Submit the same workflow again, and return its new id: nightly-2 after nightly. '' if there is none.

        Raises QueueFull, and InvalidWorkflow if no id is left or this version can't read the workflow.
        """
        (stored,) = self._store.workflows([workflow_id])
        if stored is None:
            return ""
        if (run := stored.job) and any(task.approval for task in self._store.members(stored)):
            raise InvalidWorkflow(f"a copy would run without its approval; start the job again: `dts run {run.job_id}`")
        workflow = stored.workflow
        # The copy of a job's run is a plain workflow, so it does not have the job's secrets.
        require_secrets(self._store, workflow.tasks.values(), InvalidWorkflow)
        first, _, number = workflow_id.rpartition("-")
        if not (number.isdecimal() and first and self._store.workflows([first])[0]):
            first, number = workflow_id, "1"
        for following in range(int(number) + 1, int(number) + 1 + TRIES):
            # A workflow in the archive keeps its id, too.
            if self._store.workflows([f"{first}-{following}"])[0]:
                continue
            submitted = store_workflow(self._store, check_id(f"{first}-{following}"), workflow, by)
            if submitted.answer is Answer.OK:
                return f"{first}-{following}"
            if submitted.answer is Answer.FULL:
                raise QueueFull("too many tasks wait already; try again when some have run")
        raise InvalidWorkflow(f"{TRIES} runs of {first!r} exist already; submit it with another workflowId")


def workflow_document(kept: StoredWorkflow, tasks: Sequence[WorkflowTaskState], *, whole: bool) -> Document:
    """Return a workflow as a JSON object; only a `whole` one has its tasks."""
    counts = {str(status): sum(task.status is status for task in tasks) for status in Status}
    ended = [task.finished_at for task in tasks if task.status.final]
    started = [task.started_at for task in tasks if task.started_at]
    return {
        "workflowId": kept.workflow_id,
        "status": workflow_status(tasks),
        "cancelled": kept.fields.get("cancelled") == "1",
        "createdAt": kept.fields.get("createdAt", ""),
        "createdBy": kept.fields.get("createdBy", ""),
        "job": job.document() if (job := kept.job) else None,
        "startedAt": min(started, default=None),
        "finishedAt": max(ended, default=None) if len(ended) == len(tasks) else None,
        "lateAt": kept.fields.get("lateAt"),
        "late": "late" in kept.fields,
        **({"each": kept.each} if whole and kept.each else {}),
        "counts": {status: count for status, count in counts.items() if count},
        **({"tasks": [_task_document(kept.workflow_id, task) for task in tasks]} if whole else {}),
    }


def _task_document(workflow_id: str, task: WorkflowTaskState) -> Document:
    return {
        "name": task.name,
        "taskId": task_id_of(workflow_id, task.name),
        "status": task.status,
        "needs": list(task.needs),
        "when": task.when,
        "attempt": task.attempt,
        "agent": task.agent or None,
        "startedAt": task.started_at or None,
        "finishedAt": task.finished_at or None,
        "error": task.error or None,
        "skipped": bool(task.cause),
        "waitsFor": task.waits_for or None,
        **({"approval": task.approval} if task.approval else {}),
    }


def _ids(workflow_id: str, tasks: Sequence[WorkflowTaskState]) -> list[str]:
    return [task_id_of(workflow_id, task.name) for task in tasks]

"""Reads requests for approval from the store: which wait, and what each would run."""

from collections.abc import Sequence
from contextlib import suppress
from functools import cache

from common.domain.task import Task
from common.features.stage5.jobs.answers import ApprovalDocument
from common.features.stage5.jobs.approval import LATER, WAITING, WITHDRAWN, decode_approval
from common.features.stage5.run_warnings import DURING_PAUSE
from common.features.workflows.store import StoredWorkflow
from common.store.tasks import TaskStore
from stage5_ops.automation.approvals.answers import RequestDocument
from stage5_ops.automation.approvals.covered_tasks import CoveredTasks, approval_of, run_of, step_name
from stage5_ops.automation.approvals.run_context import run_context
from stage5_ops.automation.approvals.same_work import earlier_approvers, requesters, work_of
from stage5_ops.automation.approvals.store import ApprovalStore
from stage5_ops.automation.pause_records.warnings import start_warnings
from stage5_ops.base.store.runs import read_workflows
from stage5_ops.base.store.tasks import StoredTask, read_tasks

NEWEST_SEARCHED = 500
"""How many open requests are searched for those of child runs."""
MOST_WAITING = 10_000
"""How many waiting tasks are read for a list: those that expire first."""


class RequestReader:
    """A request is named by any of its waiting tasks. Thread-safe; raises Unavailable and CorruptTask."""

    def __init__(self, store: TaskStore) -> None:
        self._store, self._approvals = store, ApprovalStore(store)

    def waiting(self, projects: frozenset[str] | None = None) -> list[tuple[str, str]]:
        """Return when each open request was made, and one of its tasks; the oldest first."""
        found: dict[tuple[str, str], tuple[str, str]] = {}
        for task_id, task in self._approvals.waiting(MOST_WAITING, projects).items():
            # The index is only a hint, and one damaged task must not hide the others.
            with suppress(ValueError, TypeError, KeyError):
                if (approval := decode_approval(task.approval_json, task.status))["state"] == WAITING:
                    group = _group(task_id, task.workflow_id, approval["scope"])
                    found.setdefault(group, (approval["askedAt"], task_id))
        return sorted(found.values())

    def summaries(self, task_ids: Sequence[str]) -> list[RequestDocument]:
        """Return the requests of these tasks, without what they run."""
        tasks = (
            task for task in self._store.get_many_or_errors(task_ids) if isinstance(task, Task) and approval_of(task)
        )
        return [
            self._summary(task, self._sharing(task) if approval_of(task)["retriedBy"] else [task]) for task in tasks
        ]

    def candidates(self, run_id: str) -> list[Task] | None:
        """Return the task with this id if it needs an approval; None if the id is unknown.

        For a workflow, or a task that waits for others under the workflow's approval, return one task of each open
        request, or else of those in its child runs. If none is open,
        return one that shows the state of the workflow's approval.
        """
        task = self._store.get(run_id)
        if task and approval_of(task).get("state") == WITHDRAWN:
            return [self._still_waiting(task) or task]
        if task and (approval_of(task).get("state"), approval_of(task).get("scope")) != (LATER, "workflow"):
            return [task] if approval_of(task) else []
        members = self._members(task.workflow if task else run_id)
        if members is None:
            return [task] if task else None
        if task:
            members = [member for member in members if _group_of(member) == _group_of(task)]
        waiting = {_group_of(member): member for member in reversed(members) if approval_of(member)["state"] == WAITING}
        # A decision from before a retry must not look like the approval of that retry.
        retried = [member for member in members if approval_of(member)["retriedBy"] and not member.status.final]
        newest = sorted(retried or members, key=lambda one: approval_of(one)["askedAt"] or "", reverse=True)
        return list(reversed(waiting.values())) or ([] if task else self.waiting_inside(run_id)) or newest[:1]

    def waiting_inside(self, workflow_id: str) -> list[Task]:
        """Return one task of each open request in the child runs of a workflow, at any depth."""

        @cache
        def is_inside(run: str) -> bool:
            step = read_workflows(self._store, [run], StoredWorkflow.parent, strict=False)[0].parent
            outer = step and read_tasks(self._store, [step], StoredTask.workflow_id, strict=False)[0].workflow_id
            return bool(outer and (outer == workflow_id or is_inside(outer)))

        (outermost,) = read_workflows(self._store, [workflow_id], StoredWorkflow.project_text, strict=False)
        waiting = self.waiting(frozenset([outermost.project]))
        tasks = self._store.summaries([task_id for _, task_id in waiting[-NEWEST_SEARCHED:]])
        inside = [task.task_id for task in tasks if task.workflow and is_inside(task.workflow)]
        return list(filter(None, self._store.get_many(inside)))

    def details(self, task: Task) -> RequestDocument:
        """Return the request of a task, with all that a decision on it is for."""
        members, undecided = self._sharing(task), approval_of(task)["state"] in (WAITING, LATER)
        # After the decision, today's jobs would not be what the approver has seen.
        covered = [*members, *(self._behind(members) if undecided and members and task.workflow else ())]
        tasks = list(CoveredTasks(self._store, with_child_runs=undecided).of(covered))
        summary = self._summary(task, members)
        context = run_context(self._store, members or [task])
        if undecided:
            texts = start_warnings(self._store, summary["jobId"])
            context["warnings"] += [{"kind": DURING_PAUSE, "message": text} for text in texts]
        return {**summary, "tasks": tasks, **context}

    def work(self, task: Task) -> dict[str, list[str]]:
        """Return the work of each task in the open request of this one; see `work_of`."""
        return work_of(self._store, self._sharing(task)) if approval_of(task)["state"] == WAITING else {}

    def _sharing(self, task: Task) -> list[Task]:
        """Return the tasks that share the request of this one."""
        members = [task]
        if (approval := approval_of(task))["scope"] != "task":
            members = [
                member for member in self._members(task.workflow) or members if _group_of(member) == _group_of(task)
            ]
            if approval["state"] == WAITING:
                members = [
                    member
                    for member in members
                    if not member.status.final and approval_of(member)["state"] != "approved"
                ]
            else:
                members = [
                    member for member in members if approval_of(member)["askedAt"] in (approval["askedAt"], None)
                ]
        return members

    def _behind(self, members: Sequence[Task]) -> list[Task]:
        """Return the later steps that will run after these tasks without asking."""
        (run,) = self._store.workflows([members[0].workflow])
        tasks = filter(None, self._store.get_many(run.only_steps().task_ids) if run else ())
        left = [task for task in tasks if not (task.status.final or approval_of(task))]
        found, ids = [], {task.task_id for task in members}
        while level := [task for task in left if task.task_id not in ids and not ids.isdisjoint(task.spec.needs)]:
            found += level
            ids.update(task.task_id for task in level)
        return found

    def _still_waiting(self, cancelled: Task) -> Task | None:
        """Return a task that waits for the same request. Notifications link to it by the id of its first task."""
        asked_at, group = approval_of(cancelled)["askedAt"], _group_of(cancelled)
        members = self._members(cancelled.workflow) if cancelled.workflow else None
        waiting = (member for member in members or () if approval_of(member)["state"] == WAITING)
        return next(
            (member for member in waiting if (approval_of(member)["askedAt"], _group_of(member)) == (asked_at, group)),
            None,
        )

    def _members(self, workflow_id: str) -> list[Task] | None:
        (stored,) = self._store.workflows([workflow_id])
        return (
            [member for member in self._store.get_many(stored.task_ids) if member and approval_of(member)]
            if stored
            else None
        )

    def _summary(self, task: Task, members: Sequence[Task]) -> RequestDocument:
        approval: ApprovalDocument = approval_of(task)
        run = run_of(task)
        if approval["scope"] == "workflow" and (stored := self._store.workflows([task.workflow])[0]):
            # The task itself can be the run of another job.
            run = stored.job or run
        approvers = earlier_approvers(self._store, members) if approval["state"] == WAITING else {}
        names = list(filter(None, approvers.values()))
        return {
            "taskId": task.task_id,
            "project": task.project,
            "workflowId": task.workflow or None,
            "name": run.job_id if approval["scope"] == "workflow" else step_name(task),
            "jobId": run.job_id,
            "number": run.number or None,
            "revision": run.revision,
            **({"commit": run.commit} if run.commit else {}),
            "params": dict(run.params),
            "startedBy": run_of(task).started_by,
            **approval,
            "writtenBy": list(
                dict.fromkeys(who for member in (task, *members) for who in approval_of(member)["writtenBy"])
            ),
            "requestedBy": list(
                dict.fromkeys(who for member in (task, *members) for who in requesters(member, approvers))
            ),
            "approvedBefore": list(dict.fromkeys(names)) if len(names) == len(members) else [],
        }


def _group(task_id: str, workflow_id: str, scope: str) -> tuple[str, str]:
    """Return what the tasks of one request have in common."""
    return scope, {"workflow": workflow_id, "shards": task_id.rpartition(".")[0]}.get(scope, task_id)


def _group_of(task: Task) -> tuple[str, str]:
    return _group(task.task_id, task.workflow, approval_of(task)["scope"])

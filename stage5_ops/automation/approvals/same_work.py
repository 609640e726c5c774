"""Finds out whether a retry asks for work that a second person has approved before.

An approval stores the parts of its work, and a rejection removes them. A task keeps its command and its machines, so
the parts name only what a retry can change. scripts/decide.lua enforces the rule.
"""

import hashlib
import json
from collections.abc import Mapping, Sequence
from typing import Any

from common.domain.errors import InvalidWorkflow, Unavailable
from common.domain.task import Task
from common.features.stage5.flows.references import BadValue
from common.store.tasks import TaskStore
from common.text.formatting import json_object
from stage5_ops.access.login.identity import caller_id
from stage5_ops.automation.approvals.covered_tasks import CoveredTasks, approval_of, run_of, step_name
from stage5_ops.automation.approvals.store import attempts_with_artifacts
from stage5_ops.automation.jobs.flows.store import StepStore
from stage5_ops.automation.jobs.flows.usage import references_of
from stage5_ops.automation.jobs.flows.values import Values
from stage5_ops.base.store.tasks import StoredTask, read_tasks


def work_of(store: TaskStore, tasks: Sequence[Task]) -> dict[str, list[str]]:
    """Return the parts of each task's work, by id: the role, the revisions of its jobs, and a hash of its inputs."""
    steps: dict[str, list[Task]] = {}
    for task in tasks:
        steps.setdefault(step_name(task), []).append(task)
    work: dict[str, list[str]] = {}
    for alike in steps.values():
        first, entries = alike[0], CoveredTasks(store, with_child_runs=True).of(alike)
        parts = {f"{entry['jobId']}@{entry['revision']}" for entry in entries} | {approval_of(first)["role"]}
        # A whole workflow is approved before its steps have values, and an item keeps its values.
        if first.spec.needs and approval_of(first)["scope"] != "workflow" and not _is_item(store, first):
            parts.add(_inputs_digest(store, first))
        work |= dict.fromkeys((task.task_id for task in alike), sorted(parts))
    return work


def earlier_approvers(store: TaskStore, tasks: Sequence[Task]) -> dict[str, str]:
    """Return who has approved the same work before, by id, for those tasks that a known caller has retried.

    The name is '' if only a step before the task was approved.
    """
    retried = [task.task_id for task in tasks if "/" in (approval_of(task)["retriedBy"] or "")]
    if not retried:
        return {}
    work, stored = work_of(store, tasks), read_tasks(store, retried, StoredTask.approval_json, strict=False)
    before: list[Any] = [json_object(task.approval_json).get("work") for task in stored]
    behind_gates = {task_id: "" for task_id, task in zip(retried, stored, strict=True) if task.behind_gate}
    return behind_gates | {
        task_id: approved["by"]
        for task_id, approved in zip(retried, before, strict=True)
        if approved and set(work[task_id]) <= set(approved["parts"])
    }


def requesters(task: Task, approvers: Mapping[str, str]) -> list[str]:
    """Return who can't decide on a task because they have asked for it. `approvers` are the `earlier_approvers`."""
    starter, retrier = run_of(task).started_by, approval_of(task)["retriedBy"] or ""
    if task.task_id in approvers or ("/" in retrier and caller_id(retrier) == caller_id(starter)):
        return [retrier]
    return list(filter(None, (starter, *approval_of(task)["scheduledBy"], retrier)))


def _is_item(store: TaskStore, task: Task) -> bool:
    return read_tasks(store, [task.task_id], StoredTask.is_item, strict=False)[0].is_item


def _inputs_digest(store: TaskStore, task: Task) -> str:
    """Hash the values that a task takes from other steps, and the attempts that its artifacts come from."""
    inputs: list[object] = [attempts_with_artifacts(store, task.spec.needs)]
    if step := StepStore(store).read(task.task_id):
        values = Values(store)
        for reference in references_of(step.plan):
            try:
                inputs.append(values.resolve(step, reference).value)
            except InvalidWorkflow, BadValue, Unavailable:
                # An unknown value equals no earlier one.
                inputs.append({"unknown at": approval_of(task)["askedAt"]})
    return hashlib.sha256(json.dumps(inputs, sort_keys=True).encode()).hexdigest()[:32]

"""Finds out which steps of a run use a value."""

import json
import re
from contextlib import suppress

from common.domain.errors import InvalidWorkflow
from common.domain.ids import name_of, task_id_of
from common.features.stage5.flows.references import Reference, reference_in
from common.features.stage5.flows.steps import StepPlan
from common.features.workflows.store import StoredWorkflow
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from stage5_ops.automation.jobs.flows.steps import Step
from stage5_ops.base.store.runs import read_workflows
from stage5_ops.base.store.tasks import StoredTask, read_tasks

_NEEDED_PATH = re.compile(r"""TASK_NEEDS(?:["'}]*/([\w-]+)/(\w*))?""")
"""Finds the step and the entry in $TASK_NEEDS/pay/output. Both are empty if the command computes them."""


def read_plans(store: TaskStore, workflow_id: str) -> dict[str, tuple[StepPlan, int]]:
    """Return the plan and the number of tasks of each step that has a plan, by its name. Raises Unavailable."""
    (workflow,) = read_workflows(store, [workflow_id], StoredWorkflow.names)
    members: dict[str, list[str]] = {}
    for name in workflow.names:
        members.setdefault(name.partition(".")[0], []).append(name)
    firsts = [task_id_of(workflow_id, min(names)) for names in members.values()]
    plans = {}
    for name, task in zip(members, read_tasks(store, firsts, StoredTask.plan_json, strict=False), strict=True):
        # A step with a damaged plan fails by itself.
        with suppress(ValueError, TypeError):
            plans[name] = StepPlan.parse(task.plan_json), len(members[name])
    return plans


def references_of(plan: StepPlan) -> list[Reference]:
    """Return all references of a step to other steps."""
    parts = plan.only_if, plan.for_each, *map(reference_in, plan.params.values())
    return [link for part in parts if isinstance(part, Reference) and part.task for link in part.chain]


def user_of_value(store: TaskStore, step: Step) -> str:
    """Return the id of a step that uses the value of this one, or of a step around it; or ''. Raises Unavailable."""
    task_id, workflow_id = step.task_id, step.workflow_id
    while workflow_id:
        name = name_of(task_id, workflow_id).partition(".")[0]
        for user, (plan, _) in read_plans(store, workflow_id).items():
            if any(reference.task == name for reference in references_of(plan)):
                return task_id_of(workflow_id, user)
        task_id = read_workflows(store, [workflow_id], StoredWorkflow.parent)[0].parent or ""
        workflow_id = task_id and read_tasks(store, [task_id], StoredTask.workflow_id)[0].workflow_id
    return ""


def user_of_files(store: TaskStore, step: Step) -> str:
    """Return the id of a step whose command may read this one's result in $TASK_NEEDS; or ''. Raises Unavailable."""
    if step.stored.is_item:
        # Later steps need the step with `forEach`, which has only the values of its items.
        return ""
    (workflow,) = read_workflows(store, [step.workflow_id], StoredWorkflow.names)
    ids = [task_id_of(step.workflow_id, name) for name in workflow.names]
    tasks = read_tasks(store, ids, StoredTask.needs_json, strict=False)
    later = [task_id for task_id, task in zip(ids, tasks, strict=True) if json.dumps(step.task_id) in task.needs_json]
    own = name_of(step.task_id, step.workflow_id)
    for task_id, task in zip(later, read_tasks(store, later, StoredTask.content, strict=False), strict=True):
        if any(name in ("", own) and entry != "status" for name, entry in _NEEDED_PATH.findall(task.content)):
            return task_id
    return ""


def drop_value(store: TaskStore, step: Step) -> str:
    """Return the note for a step whose child runs have returned too much to keep.

    Raises InvalidWorkflow if another step uses its value, or that of a step around it. Raises Unavailable.
    """
    if user := user_of_value(store, step):
        english = "{} uses its value, but its child runs have returned more than 4 MiB; pass large data as artifacts"
        raise InvalidWorkflow(phrase("nested.large-used", english, user))
    return phrase("nested.large-unused", "it has no value, because its child runs have returned more than 4 MiB")

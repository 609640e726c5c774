"""Finds out which steps of a run use a value. Internal."""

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


def drop_value(store: TaskStore, step: Step) -> str:
    """Return the note for a step whose child runs have returned too much to keep.

    Raises InvalidWorkflow if another step uses its value, or that of a step around it. Raises Unavailable.
    """
    task_id, workflow_id = step.task_id, step.workflow_id
    while workflow_id:
        name = name_of(task_id, workflow_id).partition(".")[0]
        for user, (plan, _) in read_plans(store, workflow_id).items():
            if any(reference.task == name for reference in references_of(plan)):
                english = (
                    "{} uses its value, but its child runs have returned more than 4 MiB; pass large data as artifacts"
                )
                raise InvalidWorkflow(phrase("nested.large-used", english, task_id_of(workflow_id, user)))
        task_id = read_workflows(store, [workflow_id], StoredWorkflow.parent)[0].parent or ""
        workflow_id = task_id and read_tasks(store, [task_id], StoredTask.workflow_id)[0].workflow_id
    return phrase("nested.large-unused", "it has no value, because its child runs have returned more than 4 MiB")

"""Finds the steps of a workflow that a task-manager of stage 5 has to resolve."""

from collections.abc import Mapping

from common.domain.task_limits import CALL
from common.features.stage5.flows.steps import FOR_EACH, JOB, REUSE, StepPlan
from common.features.workflows.expansion import AgentSelection
from common.features.workflows.rollbacks import undone_steps
from common.features.workflows.step_spec import WorkflowTaskSpec
from common.features.workflows.workflow import Workflow
from dts_client.list_params import is_element


def step_fields(workflow: Workflow, each: Mapping[str, AgentSelection]) -> dict[str, list[str]]:
    """Return the fields and values for the tasks of each step that needs any, by the step's name."""
    found = {}
    for name, step in workflow.tasks.items():
        kind = FOR_EACH if step.for_each is not None else JOB if step.job else ""
        sources = [reference.task for reference in step.references.values() if reference.task]
        named = step.job_run.definition if step.job_run else ""
        has_params_to_pass = _gets_files(step) or any(map(is_element, step.params))
        if step.reused_run:
            found[name] = StepPlan(REUSE, reuse=step.reused_run).fields()
        elif kind or sources or named or step.only_if is False or has_params_to_pass:
            sizes = {
                source: len(each[source].agents) if source in each else workflow.tasks[source].shards
                for source in sources
            }
            groups = {source: size for source, size in sizes.items() if size}
            limits = {"atOnce": step.at_once, "stopAfter": step.stop_after} if kind == FOR_EACH else {}
            rollout = {field: limit for field, limit in limits.items() if limit}
            found[name] = StepPlan(
                kind,
                step.job or "",
                named,
                step.params,
                step.only_if,
                step.for_each,
                groups,
                rollout,
                revisions=step.kept_revisions,
                encoded=step.encoded,
            ).fields()
        if step.allow_failure:
            found[name] = [*found.get(name, ()), "allowFailure", "1", "linked", "1", "stage5", "1"]
        # An empty field tells an alarm from a rollback of an older run (old_rollbacks.lua).
        if (undone := undone_steps(workflow.tasks, name)) or step.when == "failure":
            found[name] = [*found.get(name, ()), "undoes", " ".join(undone)]
    return found


def _gets_files(step: WorkflowTaskSpec) -> bool:
    """A command finds each list and object in $TASK_PARAMS, also a constant one."""
    return step.type != CALL and any(isinstance(value, list | dict) for value in step.params.values())

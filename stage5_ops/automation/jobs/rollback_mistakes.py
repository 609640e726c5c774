"""Finds the rollbacks that work on machines through the jobs that they name, and don't say what they undo."""

from collections.abc import Iterator, Mapping
from functools import cache
from typing import Any

from common.features.admission.mistake import Mistake
from common.features.schedules.schedule import Schedule
from common.features.workflows.rollbacks import unclear_rollbacks
from common.features.workflows.step_spec import WorkflowTaskSpec
from stage5_ops.automation.jobs.follower_days import Definitions
from stage5_ops.automation.jobs.graph import paths_from
from stage5_ops.automation.jobs.model import Job


def rollback_mistakes(definition: Job | Schedule, definitions: Definitions) -> Iterator[Mistake]:
    """Yield what `mistakes_in` can't find without the definitions of the named jobs."""

    @cache
    def steps_of(job_id: str) -> list[Mapping[str, Any]]:
        workflow = (definitions(job_id) or {}).get("workflow") or {}
        return list(workflow.get("tasks", {}).values())

    def named_jobs(job_id: str) -> list[str]:
        return [step["job"] for step in steps_of(job_id) if step.get("job")]

    def is_rollout(step: WorkflowTaskSpec) -> bool:
        if step.on_each or not step.job:
            return bool(step.on_each)
        jobs = (step.job, *paths_from(step.job, named_jobs))
        return any(inner.get("onEach") for job_id in jobs for inner in steps_of(job_id))

    steps = definition.workflow.tasks if definition.workflow else {}
    for mistake in unclear_rollbacks(("workflow", "tasks"), steps, is_rollout):
        if not steps[mistake.path[-2]].on_each:
            yield mistake

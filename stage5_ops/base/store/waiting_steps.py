"""Finds the steps that have yet to start a child run, and so still need the definitions of some jobs."""

from collections.abc import Collection, Iterator
from contextlib import suppress
from dataclasses import dataclass

from common.domain.status import Status
from common.features.stage5.flows.steps import REUSE, StepPlan
from common.store.tasks import TaskStore
from stage5_ops.base.store.tasks import StoredTask, scan_tasks

_FIELDS = (StoredTask.workflow_id, StoredTask.plan_json, StoredTask.child_id)


@dataclass(frozen=True, slots=True)
class WaitingStep:
    """A step whose child run needs the job `job_id`, at any depth."""

    task_id: str
    workflow_id: str
    job_id: str


def steps_needing(store: TaskStore, job_ids: Collection[str]) -> Iterator[WaitingStep]:
    """Yield the steps that wait to start one of these jobs. It reads all waiting tasks. Raises Unavailable.

    A step that names a job with a single task is not among them, because it has a copy of that task.
    """
    if not job_ids:
        return
    for task_id, step in scan_tasks(store, [Status.PENDING], *_FIELDS):
        for job_id in _jobs_needed_by(step):
            if job_id in job_ids:
                yield WaitingStep(task_id, step.workflow_id, job_id)


def _jobs_needed_by(step: StoredTask) -> list[str]:
    if step.child_id or not step.plan_json:
        return []
    # A damaged step fails in any case.
    with suppress(ValueError, TypeError):
        plan = StepPlan.parse(step.plan_json)
        if plan.job and plan.kind != REUSE:
            return sorted({plan.job, *plan.revisions})
    return []

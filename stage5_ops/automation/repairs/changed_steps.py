"""Repairs a workflow whose failed step runs a job that was changed since.

A retry would run the old revision of that job, which lacks the fix and gets no secrets. So a new run starts from the
failed steps, with the results of the others.
"""

from typing import NamedTuple

from common.domain.errors import Rejected
from common.domain.status import Answer
from common.features.workflows.operations import tasks_to_retry
from common.features.workflows.steps import step_name
from common.store.tasks import TaskStore
from stage5_ops.automation.reruns.from_step.copies import read_copies
from stage5_ops.automation.reruns.from_step.old_run import OldRun
from stage5_ops.automation.reruns.from_step.plan import Rerun
from stage5_ops.automation.reruns.from_step.starting import start_rerun
from stage5_ops.automation.reruns.from_step.summary import partly_done_steps


class FromFailedSteps(NamedTuple):
    """The new run, and the id that it gets."""

    rerun: Rerun
    run_id: str

    def start(self, store: TaskStore, ticket: str, by: str) -> Answer:
        """Raises like any start."""
        answer = start_rerun(store, self.rerun, self.run_id, by, "", repair=ticket)
        # Somebody has taken the id, so the next try chooses another.
        return Answer.STALE_STATE if answer is Answer.CONFLICT else answer


def from_failed_steps(store: TaskStore, workflow_id: str) -> FromFailedSteps | None:
    """Return None unless a new run can do exactly what a retry would. Raises Unavailable."""
    (stored,) = store.workflows([workflow_id])
    if not (stored and stored.job_id):
        return None
    try:
        old = OldRun(store, stored)
        steps = sorted({step_name(task.name) for task in tasks_to_retry(old.tasks)})
        copies = read_copies(store, stored)
        rerun = Rerun(store, old, steps, copies.runs)
    except Rejected:
        return None
    if rerun.waived or partly_done_steps(store, rerun):
        return None
    return FromFailedSteps(rerun, copies.next_id)

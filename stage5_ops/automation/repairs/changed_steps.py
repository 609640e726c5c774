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
from stage5_ops.automation.open_work.rules.pieces import Moment, piece_of
from stage5_ops.automation.open_work.rules.rule import Rule
from stage5_ops.automation.repairs.store import Item
from stage5_ops.automation.reruns.from_step.copies import read_copies
from stage5_ops.automation.reruns.from_step.old_run import OldRun
from stage5_ops.automation.reruns.from_step.plan import Rerun
from stage5_ops.automation.reruns.from_step.starting import start_rerun
from stage5_ops.automation.reruns.from_step.summary import partly_done_steps
from stage5_ops.base.runs import RunRef


class FromFailedSteps(NamedTuple):
    """The new run, and the id that it gets."""

    rerun: Rerun
    run_id: str

    def start(self, store: TaskStore, ticket: str, by: str) -> Answer:
        """Raises like any start."""
        answer = start_rerun(store, self.rerun, self.run_id, by, "", repair=ticket)
        # Somebody has taken the id, so the next try chooses another.
        return Answer.STALE_STATE if answer is Answer.CONFLICT else answer


def from_failed_steps(store: TaskStore, rule: Rule, item: Item) -> FromFailedSteps | None:
    """Return None unless a new run can do exactly what a retry would. Raises Unavailable."""
    (stored,) = store.workflows([RunRef.parse(item.run).id])
    if not (stored and stored.job_id):
        return None
    try:
        old = OldRun(store, stored)
        steps = sorted({step_name(task.name) for task in tasks_to_retry(old.tasks)})
        copies = read_copies(store, stored)
        rerun = Rerun(store, old, steps, copies.runs)
    except Rejected:
        return None
    if rerun.waived or partly_done_steps(store, rerun) or _moves_day(rule, item, rerun):
        return None
    return FromFailedSteps(rerun, copies.next_id)


def _moves_day(rule: Rule, item: Item, rerun: Rerun) -> bool:
    """Return whether the newest steps would do another day, as after a change from `yesterday` to `today`."""
    if not rule.step_days:
        return False
    request = rerun.request
    piece = piece_of(rule, item.params, Moment(request.time, request.timezone or rule.zone_for(item.params)))
    return piece is None or piece.work_id != item.work_id

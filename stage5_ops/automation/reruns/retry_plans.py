"""Finds out what a retry would run again, by a dry run of the script that retries."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import TypedDict

from common.domain.errors import Rejected
from common.domain.ids import task_id_of
from common.domain.status import Answer, Status
from common.features.admission.admit import admit_retry
from common.features.workflows.dependencies import failed_only_for_machines
from common.features.workflows.operations import ids_to_retry
from common.features.workflows.steps import step_name
from common.features.workflows.store import DryRetry, StoredWorkflow
from common.store.base import decode_answers
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from stage5_ops.automation.jobs.child_retry import is_undone, why_not_alone

MOST_CHILD_RUNS = 50
"""How many child runs one plan examines. Those of one step usually have the same steps."""
MOST_TITLES = 3
"""How many machines or items are named beside their step."""
_NOT_IN_REDIS = ("ARCHIVED", Answer.NOT_FOUND)


class RetryPlan(TypedDict):
    """What a retry would do. Steps are named like `build`, `deploy (web1, web2)` or, in a child run, `ship/install`."""

    runs: list[str]
    """The steps that would run, without those that run only after another failure."""
    repeats: list[str]
    """Those of them that have succeeded before, like a deployment that was rolled back. Clean-ups don't count."""
    refusal: str
    """Why the retry would be refused; or empty."""


@dataclass(frozen=True, slots=True)
class _Planned:
    step: str
    title: str
    is_repeated: bool


class RetryPlanner:
    """For one plan. Its methods raise Unavailable.

    The script sees only Redis. With `from_archive`, an archived run is copied there first; otherwise it has no steps.
    """

    def __init__(self, store: TaskStore, *, from_archive: bool) -> None:
        self._store = store
        self._from_archive = from_archive
        self._children_left = MOST_CHILD_RUNS

    def of_workflow(self, run: StoredWorkflow) -> RetryPlan:
        """Return the plan for the retry of a whole workflow."""
        try:
            return self._plan(run, ids_to_retry(self._store, run))
        except Rejected as error:
            return _refused(str(error))

    def of_task(self, task_id: str, run: StoredWorkflow | None) -> RetryPlan:
        """Return the plan for the retry of one task, which may be a step of this run."""
        try:
            return self._plan(run, [task_id])
        except Rejected as error:
            return _refused(str(error))

    def _plan(self, run: StoredWorkflow | None, task_ids: Sequence[str]) -> RetryPlan:
        if not task_ids:
            return _refused(phrase("retry-plan.nothing", "nothing has failed or was cancelled"))
        admit_retry(self._store, task_ids)
        dry = self._dry_run(task_ids)
        if any(answer in _NOT_IN_REDIS for answer in dry.answers):
            return RetryPlan(runs=[], repeats=[], refusal="")
        if not any(answer.done for answer in decode_answers(dry.answers)):
            english = "it has succeeded, or it can't be retried until the steps around it have ended"
            return _refused(why_not_alone(self._store, task_ids[0]) or phrase("retry-plan.not-now", english))
        planned = list(self._steps(run, dry, task_ids)) if run else []
        repeated = [entry for entry in planned if entry.is_repeated]
        return RetryPlan(runs=_names(planned), repeats=_names(repeated), refusal="")

    def _dry_run(self, task_ids: Sequence[str]) -> DryRetry:
        if self._from_archive:
            self._store.bring_back(task_ids)
        return self._store.dry_retry(task_ids)

    def _steps(self, run: StoredWorkflow, dry: DryRetry, named: Sequence[str], prefix: str = "") -> Iterator[_Planned]:
        planned_ids, afresh_ids = set(dry.task_ids), set(dry.afresh)
        for task in self._store.members(run):
            task_id = task_id_of(run.workflow_id, task.name)
            has_failed_itself = task_id in named and not task.skipped
            if task_id not in planned_ids or (task.when == "failure" and not has_failed_itself):
                continue
            step = prefix + step_name(task.name)
            title = task.title or run.machine
            has_succeeded = task.status is Status.SUCCESS
            # An item starts afresh with its step.
            afresh = task_id in afresh_ids or task_id_of(run.workflow_id, step_name(task.name)) in afresh_ids
            if task.child and not has_succeeded:
                inside = list(self._steps_inside(task.child, f"{step}/", afresh=afresh))
                yield from inside or [_Planned(step, title, is_repeated=False)]
            else:
                yield _Planned(step, title, is_repeated=afresh and has_succeeded and task.when == "success")

    def _steps_inside(self, child_id: str, prefix: str, *, afresh: bool) -> Iterator[_Planned]:
        """A step continues its child run or starts a new one, as in flows/children.py."""
        self._children_left -= 1
        child = self._store.workflows([child_id])[0] if self._children_left >= 0 else None
        if child is None:
            return
        if afresh or failed_only_for_machines(self._store.members(child)) or is_undone(self._store, child):
            yield from self._steps(child, DryRetry([], child.task_ids, child.task_ids), (), prefix)
        elif task_ids := ids_to_retry(self._store, child):
            # The script refuses this while the step around it has not been retried, but it still has the plan.
            yield from self._steps(child, self._dry_run(task_ids), task_ids, prefix)


def _refused(why: str) -> RetryPlan:
    return RetryPlan(runs=[], repeats=[], refusal=why)


def _names(planned: Sequence[_Planned]) -> list[str]:
    titles = defaultdict[str, list[str]](list)
    for entry in planned:
        titles[entry.step] += [entry.title] if entry.title else []
    return [_with_titles(step, found) for step, found in titles.items()]


def _with_titles(step: str, titles: Sequence[str]) -> str:
    shown = list(titles[:MOST_TITLES])
    if more := len(titles) - len(shown):
        shown.append(f"+{more:,}")
    return f"{step} ({', '.join(shown)})" if shown else step

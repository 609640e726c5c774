"""Describes a rerun before it starts, with what a person may not expect."""

from collections.abc import Iterator

from common.domain.status import Status
from common.features.workflows.dependencies import WorkflowTaskState
from common.features.workflows.steps import step_name
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from common.text.timestamps import from_seconds
from stage5_ops.automation.jobs.chains import Chains
from stage5_ops.automation.jobs.inputs import listed
from stage5_ops.automation.reruns.from_step.documents import RerunPlan
from stage5_ops.automation.reruns.from_step.plan import Rerun


def describe(store: TaskStore, rerun: Rerun) -> RerunPlan:
    """Return the plan. Raises Unavailable."""
    chain = Chains(store).followers([rerun.revision.job_id], None, never_ran=True)
    followers = [job_id for job_id, _ in chain] if rerun.request.followers else []
    warnings = list(_warnings(rerun))
    if partly_done := partly_done_steps(store, rerun):
        english = "parts of {} have succeeded in {}, and run again. A retry would repeat only what has failed"
        warnings.append(phrase("rerun.partly-done", english, listed(partly_done), rerun.old.name))
    if followers:
        english = "its success starts these jobs, even if they have run after {} already: {}"
        warnings.append(phrase("rerun.followers", english, rerun.old.name, listed(followers)))
    return RerunPlan(
        name=rerun.old.name,
        plannedAt=rerun.old.stored.planned_at or from_seconds(rerun.request.time),
        revision=rerun.revision.number,
        runs=rerun.runs,
        reused=rerun.reused,
        waived=rerun.waived,
        approvals=list(rerun.approvals),
        followers=followers,
        warnings=warnings,
    )


def partly_done_steps(store: TaskStore, rerun: Rerun) -> list[str]:
    """Return the failed steps that run again although some of their shards, items or child steps have succeeded."""
    tasks = store.members(rerun.old.stored)
    undone = {step_name(task.name) for task in tasks if task.status is not Status.SUCCESS}
    again = undone.intersection(rerun.runs)
    return sorted({step for task in tasks if (step := step_name(task.name)) in again and _has_success(store, task)})


def _has_success(store: TaskStore, task: WorkflowTaskState) -> bool:
    """Return whether a task has succeeded, or one in its child run. Alarms and clean-ups don't count."""
    if task.status is Status.SUCCESS:
        return task.when == "success"
    child = store.workflows([task.child])[0] if task.child else None
    return child is not None and any(_has_success(store, inner) for inner in store.members(child))


def _warnings(rerun: Rerun) -> Iterator[str]:
    old = rerun.old
    if rerun.waived:
        english = (
            "what did not succeed in {1} is waived in your name, and gives later steps no output or artifacts: {0}. "
            "If the new run succeeds, all the work of {1} counts as done"
        )
        yield phrase("rerun.waives", english, listed(rerun.waived), old.name)
    if rerun.loses_trust:
        english = (
            "a waiver counts as your edit of the job, so the new run is not trusted. If its machines refuse "
            "untrusted tasks or put them into a sandbox, let an admin start it instead. "
            "Child runs and followers keep the trust of their own jobs"
        )
        yield phrase("rerun.loses-trust", english)
    if changed := rerun.changed:
        english = "{} was changed since {}, but its old result is reused"
        yield phrase("rerun.changed", english, listed(changed), old.name)
    handlers = sorted({step_name(task.name) for task in old.tasks if task.when != "success" and task.started_at})
    handlers = [name for name in handlers if not rerun.follows_clean_up(name)]
    if guarded := sorted(rerun.before(handlers).intersection(rerun.reused)):
        english = "{} ran in {}. If that has undone the work of {}, start from there"
        yield phrase("rerun.cleaned-up", english, listed(handlers), old.name, listed(guarded))

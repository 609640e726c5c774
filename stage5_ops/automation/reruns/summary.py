"""Describes a rerun before it starts, with what a person may not expect. Internal."""

from collections.abc import Iterator

from common.features.workflows.steps import step_name
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from common.text.timestamps import from_seconds
from stage5_ops.automation.jobs.graph import paths_from
from stage5_ops.automation.jobs.inputs import listed
from stage5_ops.automation.jobs.store import JobStore
from stage5_ops.automation.reruns.documents import RerunPlan
from stage5_ops.automation.reruns.plan import Rerun


def describe(store: TaskStore, rerun: Rerun) -> RerunPlan:
    """Return the plan. Raises Unavailable."""
    jobs = JobStore(store)
    followers = list(paths_from(rerun.revision.job_id, lambda job_id: _after_success(jobs, job_id)))
    warnings = list(_warnings(rerun))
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
        followers=followers,
        warnings=warnings,
    )


def _after_success(jobs: JobStore, job_id: str) -> list[str]:
    followers = filter(None, jobs.read(jobs.followers(job_id)))
    return [stored.job_id for stored in followers if stored.job.after and stored.job.after.when != "failure"]


def _warnings(rerun: Rerun) -> Iterator[str]:
    old = rerun.old
    if rerun.waived:
        english = "{} did not succeed in {}, and is waived in your name. Later steps get no output or artifacts from it"
        yield phrase("rerun.waives", english, listed(rerun.waived), old.name)
    if changed := rerun.changed:
        english = "{} was changed since {}, but its old result is reused"
        yield phrase("rerun.changed", english, listed(changed), old.name)
    handlers = sorted({step_name(task.name) for task in old.tasks if task.when != "success" and task.started_at})
    if guarded := sorted(rerun.before(handlers).intersection(rerun.reused)):
        english = "{} ran in {}. If that has undone the work of {}, start from there"
        yield phrase("rerun.cleaned-up", english, listed(handlers), old.name, listed(guarded))

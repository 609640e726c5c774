"""Finds the unfinished runs that the removal of a job affects: its own, and those that have yet to start it."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from operator import attrgetter

from common.features.stage5.teams.scope import scope
from common.features.workflows.store import StoredWorkflow
from common.redis_client.fields import text_field
from common.store.tasks import TaskStore
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.open_work.rules.rule_store import RuleStore
from stage5_ops.base.runs import Run, RunRef
from stage5_ops.base.store.runs import read_runs, read_workflows
from stage5_ops.base.store.waiting_steps import steps_needing
from stage5_ops.history.runs.reader import RunReader

_OUTER_RUN = (text_field("workflow"), text_field("parent"))
"""A step has the first of these fields, and a child run has the second."""


@dataclass(frozen=True, slots=True)
class DependentRun:
    """A run with a step that would fail without the job `needed_job`."""

    workflow_id: str
    short_id: str
    """What people type in commands, like `release#42`."""
    needed_job: str


def own_runs(store: TaskStore, job_id: str) -> tuple[Sequence[Run], Sequence[Run]]:
    """Return the runs that a removal cancels, and those that continue, newest first.

    They include the runs from before a rename. A step of another run belongs to that run, and continues.
    """
    reader = RunReader(store, scope())
    former_ids = RuleStore(store).former_ids(job_id)
    runs = [run for name in (job_id, *former_ids) for run in reader.unfinished(name)]
    runs.sort(key=attrgetter("created_at"), reverse=True)
    outer_runs = read_runs(store, [run.ref for run in runs], *_OUTER_RUN, strict=False)
    waiting, started = [], []
    for run, outer in zip(runs, outer_runs, strict=True):
        if run.started_at or any(outer.fields.values()):
            started.append(run)
        else:
            waiting.append(run)
    return waiting, started


def dependent_runs(store: TaskStore, jobs: Mapping[str, Job | None]) -> list[DependentRun]:
    """Return the runs that would fail after these changes, in which None means a deletion.

    A run that one of the deletions cancels is left out. A rename cancels no run.
    """
    deleted = {job_id for job_id, job in jobs.items() if job is None}
    needed = {step.workflow_id: step.job_id for step in steps_needing(store, deleted)}
    if not needed:
        return []
    renamed = {job.formerly for job in jobs.values() if job}
    cancelled = {run.ref for job_id in deleted - renamed for run in own_runs(store, job_id)[0]}
    run_ids = [run_id for run_id in needed if RunRef("workflow", run_id) not in cancelled]
    stored = read_workflows(store, run_ids, StoredWorkflow.job_id, StoredWorkflow.job_number, strict=False)
    return [
        DependentRun(run_id, f"{run.job_id}#{run.job_number}" if run.job_number else run_id, needed[run_id])
        for run_id, run in zip(run_ids, stored, strict=True)
    ]

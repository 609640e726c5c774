"""Finds the steps of a failed run whose day somebody has done by running their job alone. Internal."""

from collections.abc import Iterator

from common.domain.ids import task_id_of
from common.domain.status import Status
from common.domain.task import Task
from common.features.stage5.jobs.job_run import JobRun
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from stage5_ops.automation.open_work.store import OpenWorkStore
from stage5_ops.base.runs import RunRef


def repeated_step(store: TaskStore, ref: RunRef) -> str:
    """Return a warning if the retry of this run would repeat such a step, or ''. Raises Unavailable."""
    if ref.kind != "workflow":
        return ""
    works = OpenWorkStore(store)
    for step, job in _undone_jobs(store, ref.id):
        (state,) = works.of_planned(job.job_id, [(job.params, 0)])
        done = state["doneBy"]
        if done and state["dated"] and _ran_alone(store, RunRef.of(done)):
            english = (
                "{} has done the work of the step {}, which a retry repeats; "
                "run again from the step after it, or close the work"
            )
            return phrase("repairs.step-done", english, done["name"], step)
    return ""


def _undone_jobs(store: TaskStore, workflow_id: str) -> Iterator[tuple[str, JobRun]]:
    """Yield each step that has not succeeded with the jobs that it runs, also inside its child run."""
    (run,) = store.workflows([workflow_id])
    if not run or not run.workflow.jobs:
        return
    undone = [member for member in store.members(run) if member.status is not Status.SUCCESS]
    tasks = store.get_many_or_errors([task_id_of(workflow_id, member.name) for member in undone])
    for member, task in zip(undone, tasks, strict=True):
        if member.child:
            (child,) = store.workflows([member.child])
            if child and child.job:
                yield member.name, child.job
            yield from ((member.name, job) for _, job in _undone_jobs(store, member.child))
        elif isinstance(task, Task) and task.job and task.job.job_id != run.job_id:
            yield member.name, task.job


def _ran_alone(store: TaskStore, ref: RunRef) -> bool:
    """Many workflows may have the same step for the same day, like one that sends a message. Each needs its own."""
    if ref.kind == "task":
        task = store.get(ref.id)
        return not (task and task.workflow)
    (run,) = store.workflows([ref.id])
    return not (run and run.parent)

"""Revisions from before 0.15.0, whose functions got plain JSON whatever they had annotated.

Only agents see the code. If it is in the job's files, they pass plain values. Otherwise they warn of each conversion.
"""

from collections.abc import Sequence
from contextlib import suppress

from common.domain.task import TaskSpec
from common.domain.task_limits import CALL
from common.features.stage5.files import nearest_files
from common.features.stage5.jobs.origin import Origin
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from stage5_ops.automation.jobs.model import Job
from stage5_ops.base.store.jobs import JobHash, read_jobs
from stage5_ops.base.store.tasks import StoredTask


def untyped_jobs(store: TaskStore, tasks: Sequence[StoredTask]) -> dict[str, str]:
    """Return the job of each task that calls a function for such a revision, by the task's id. Raises Unavailable."""
    revisions = {task.task_id: found for task in tasks if task.type == CALL and (found := _revision_of(task))}
    if not revisions:
        return {}
    job_ids = list({job_id for job_id, _ in revisions.values()})
    stored = read_jobs(store, job_ids, JobHash.is_valid, JobHash.is_typed, JobHash.last_untyped, strict=False)
    jobs = dict(zip(job_ids, stored, strict=True))
    return {task_id: job_id for task_id, (job_id, number) in revisions.items() if _is_untyped(jobs[job_id], number)}


def _revision_of(task: StoredTask) -> tuple[str, int] | None:
    """Return the job and revision of a task. A subtask has those of its first ancestor, whose files it inherits."""
    # Damaged data must not keep the other tasks from starting.
    with suppress(ValueError, TypeError, LookupError):
        if task.job_id:
            return task.job_id, task.job_revision
        if task.origin_json and (runs := Origin.of(task.origin_json).runs):
            return runs[0].job_id, runs[0].revision
    return None


def _is_untyped(job: JobHash, revision: int) -> bool:
    with suppress(ValueError):
        return job.is_valid and (not job.is_typed or revision <= job.last_untyped)
    return False


def _calls_with_values(job: Job) -> list[TaskSpec]:
    """Return the tasks of a job that call a function with arguments."""
    calls = [task for task in job.tasks.values() if task.type == CALL]
    return [task for task in calls if job.params or task.args or task.kwargs or _gets_values_as_step(task)]


def _gets_values_as_step(task: TaskSpec) -> bool:
    return bool(getattr(task, "params", None) or getattr(task, "for_each", None))


def first_change_warnings(job: Job) -> list[str]:
    """Return the warnings about a definition that replaces such a revision."""
    if not any(nearest_files(task, job.workflow, job) for task in _calls_with_values(job)):
        return []
    english = (
        "the job was stored before 0.15.0, so the functions in its `files` got plain values. From this change on, "
        "they get the types that they annotate, like a date or an enum, and their defaults for parameters that are "
        "left out. Where one needs text or None, annotate `str` or `| None`"
    )
    return [phrase("job.gets-types", english)]

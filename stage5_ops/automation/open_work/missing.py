"""Counts missing runs. One missing run is one piece of open work, with any reason."""

from collections.abc import Iterator, Sequence

from common.features.stage5.teams.scope import scope
from common.store.tasks import TaskStore
from stage5_ops.automation.open_work.keys import OPEN_LISTS
from stage5_ops.automation.open_work.record_store import RecordStore
from stage5_ops.automation.open_work.store import OpenWorkStore


def count_missing(store: TaskStore, patterns: Sequence[str] | None) -> dict[str, int]:
    """Return the counts of the caller's jobs, and schedules without a job, that lack any run.

    `patterns` are those of a runner's jobs. Raises Unavailable.
    """
    work = OpenWorkStore(store, scope())
    job_ids = work.job_ids(all_reasons=True)
    if patterns is not None:
        job_ids = work.jobs_matching(patterns, job_ids)
    return dict(zip(job_ids, work.open_counts(job_ids, all_reasons=True), strict=True))


def is_any_left_to_repair(store: TaskStore) -> bool:
    """Return whether a missing run of the caller's jobs is neither in progress nor in a repair. Raises Unavailable."""
    records = RecordStore(store)
    for job_id in _repairable_jobs(store):
        under_way = records.under_way(job_id)
        # If a list has more than is under way, one further id is enough to show that.
        (lists,) = records.listed([job_id], OPEN_LISTS, len(under_way) + 1)
        if any(work_id not in under_way for listed in lists.values() for work_id, _ in listed):
            return True
    return False


def is_any_repairable(store: TaskStore) -> bool:
    """Return whether one of the caller's jobs lacks a run, and was not removed. Raises Unavailable."""
    return any(_repairable_jobs(store))


def _repairable_jobs(store: TaskStore) -> Iterator[str]:
    work = OpenWorkStore(store, scope())
    return (job_id for job_id in work.job_ids(all_reasons=True) if not work.rule(job_id).is_removed)


def without_days(store: TaskStore, job_ids: Sequence[str]) -> list[str]:
    """Return those of the jobs that have no row in the table of days. Raises Unavailable."""
    dated = set(OpenWorkStore(store).dated_job_ids())
    return [job_id for job_id in job_ids if job_id not in dated]

"""Counts missing runs. One missing run is one piece of open work, with any reason."""

from collections.abc import Sequence

from common.features.stage5.teams.scope import scope
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from common.transports.redis.client import redis_errors
from stage5_ops.automation.open_work.keys import DATED
from stage5_ops.automation.open_work.store import OpenWorkStore

JOBS_PER_SCRIPT = 100


def count_missing(store: TaskStore, patterns: Sequence[str] | None) -> dict[str, int]:
    """Return the counts of the caller's jobs, and schedules without a job, that lack any run.

    `patterns` are those of a runner's jobs. Raises Unavailable.
    """
    work = OpenWorkStore(store, scope())
    job_ids = work.job_ids(all_reasons=True)
    if patterns is not None:
        job_ids = work.jobs_matching(patterns, job_ids)
    scripts = Scripts(store.redis, store.keys, f"{__package__}.scripts", only_read=True)
    counts = []
    for first in range(0, len(job_ids), JOBS_PER_SCRIPT):
        counts += scripts.call("count_work", "", [], job_ids[first : first + JOBS_PER_SCRIPT])
    return {job_id: int(count) for job_id, count in zip(job_ids, counts, strict=True) if int(count)}


def without_days(store: TaskStore, job_ids: Sequence[str]) -> list[str]:
    """Return those of the jobs that have no row in the table of days. Raises Unavailable."""
    with redis_errors():
        dated = set(map(str, store.redis.hkeys(store.keys.namespace + DATED)))
    return [job_id for job_id in job_ids if job_id not in dated]

"""How long the archive keeps the runs of each job. Internal."""

import math
from collections.abc import Mapping
from dataclasses import dataclass

from common.store.tasks import TaskStore
from common.transports.redis.client import redis_errors
from stage5_ops.jobs.keys import JobKeys
from stage5_ops.jobs.store import JobStore


@dataclass(frozen=True, slots=True)
class DeletedJob:
    """A deleted job that had a `keep`, in seconds."""

    keep: float


Keeps = Mapping[str, float | DeletedJob | None]
"""For each job that exists, its `keep` in seconds, or None. Also has the deleted jobs that had one."""


def job_keeps(store: TaskStore) -> Keeps:
    """Raises Unavailable. The runs of a damaged job are kept for ever, because its `keep` is not known."""
    jobs = JobStore(store)
    ids = jobs.ids()
    summaries = {job.job_id: job.summary for job in jobs.summaries(ids)}
    # After the ids, so that a job which is deleted meanwhile is in one of the two.
    with redis_errors():
        deleted = {
            str(one): DeletedJob(float(keep)) for one, keep in store.redis.hgetall(JobKeys(store.keys).keep).items()
        }
    return deleted | {one: summary.get("keep") if (summary := summaries.get(one)) else math.inf for one in ids}

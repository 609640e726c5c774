"""How long the archive keeps the runs of each job."""

import json
import math

from common.redis_client.connect import redis_errors
from common.store.tasks import TaskStore
from stage5_ops.base.job_keys import JobKeys
from stage5_ops.base.store.jobs import JobHash, field_of_jobs
from stage5_ops.history.archive.sql.retention import DeletedJob, Keeps


def job_keeps(store: TaskStore) -> Keeps:
    """Raises Unavailable. The runs of a damaged job are kept for ever, because its `keep` is not known."""
    summaries = field_of_jobs(store, JobHash.summary_json)
    # After the others, so that a job which is deleted meanwhile is in one of the two.
    with redis_errors():
        deleted = store.redis.hgetall(JobKeys(store.keys).keep)
    return {
        **{str(job_id): DeletedJob(float(keep)) for job_id, keep in deleted.items()},
        **{job_id: _keep(summary) for job_id, summary in summaries.items()},
    }


def _keep(summary: str) -> float | None:
    try:
        fields = dict(json.loads(summary))
    except ValueError, TypeError:
        return math.inf
    return fields.get("keep") if fields else math.inf

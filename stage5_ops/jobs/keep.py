"""How long the archive keeps the runs of each job. Internal."""

import math

from common.store.tasks import TaskStore
from stage5_ops.jobs.store import JobStore


def job_keeps(store: TaskStore) -> dict[str, float | None]:
    """Return each job's `keep` in seconds, or None if it has none. Raises Unavailable.

    The runs of a damaged job are kept for ever, because its `keep` is not known.
    """
    jobs = JobStore(store)
    ids = jobs.ids()
    summaries = {job.job_id: job.summary for job in jobs.summaries(ids)}
    return {one: summary.get("keep") if (summary := summaries.get(one)) else math.inf for one in ids}

"""Each job gets the rule by which its runs wait for each other, which used to need `oneAtATime: true`.

Definitions and their digests stay as they are, because the rule is a default.
"""

from collections.abc import Callable
from contextlib import suppress

from common.domain.batches import batches
from common.domain.errors import InvalidJob
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from common.text.formatting import compact_json
from stage5_ops.automation.jobs.store import JobStore, StoredJob, order_of

BATCH = 50


def migrate(store: TaskStore, progress: Callable[[str], object]) -> None:
    """Store the rule of each job, and give the turn to its unfinished runs."""
    scripts = Scripts(store.redis, store.keys, "stage5_ops.migrations.scripts")
    schedule_ids = store.schedule_ids()
    for number, batch in enumerate(batches(schedule_ids, BATCH)):
        progress(f"{number * BATCH:,} of {len(schedule_ids):,} schedules")
        scripts.call("index_schedules", "", [], list(batch))
    jobs = JobStore(store)
    job_ids = jobs.ids()
    for number, batch in enumerate(batches(job_ids, BATCH)):
        progress(f"{number * BATCH:,} of {len(job_ids):,} jobs")
        args = [value for stored in jobs.read(batch) if stored for value in (stored.job_id, _summary(stored))]
        scripts.call("order_runs", "", [], args)


def _summary(stored: StoredJob) -> str:
    """Return the new summary of a job, or '' if it stays as it is."""
    with suppress(InvalidJob):
        summary = stored.summary | order_of(stored.job)
        if stored.summary and summary != stored.summary:
            return compact_json(summary)
    return ""

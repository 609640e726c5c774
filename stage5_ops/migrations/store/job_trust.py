"""Format 5: each job records whether an admin has stored it, which releases before 0.6.0 did not.

Such a job is trusted if only an admin can have written it, and so are the jobs that its steps name.
"""

from collections.abc import Callable, Iterator

from common.domain.batches import batches
from common.domain.errors import InvalidJob
from common.features.notifications.receivers import secrets_of_receivers
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from stage5_ops.access.secrets.checks import why_refused
from stage5_ops.access.secrets.store import SecretStore
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.store import JobStore, StoredJob
from stage5_ops.base.job_keys import JobKeys

BATCH = 200


def migrate(store: TaskStore, progress: Callable[[str], object]) -> None:
    """Record the trust of the jobs that have none."""
    undecided = list(_undecided_jobs(store, progress))
    trusted = {job_id for stored in undecided for job_id in _jobs_trusted_with(store, stored)}
    keys = [JobKeys(store.keys).job(stored.job_id) for stored in undecided]
    digests = [stored.digest if stored.job_id in trusted else "" for stored in undecided]
    # All in one script, because the trust of a step follows from a job that has none yet.
    Scripts(store.redis, store.keys, "stage5_ops.migrations.scripts").call("record_trust", "", keys, digests)


def _undecided_jobs(store: TaskStore, progress: Callable[[str], object]) -> Iterator[StoredJob]:
    jobs = JobStore(store)
    job_ids = jobs.ids()
    for number, batch in enumerate(batches(job_ids, BATCH)):
        progress(f"{number * BATCH:,} of {len(job_ids):,} jobs")
        yield from (stored for stored in jobs.read(batch) if stored and stored.trusted_digest is None)


def _jobs_trusted_with(store: TaskStore, stored: StoredJob) -> list[str]:
    """Return this job and those of its steps, if only an admin can have written it."""
    try:
        job = stored.job
    except InvalidJob:
        return []
    if not (job.needs_admin or _has_allowed_receiver(store, stored.job_id, job)):
        return []
    return [stored.job_id, *(job.workflow.jobs if job.workflow else ())]


def _has_allowed_receiver(store: TaskStore, job_id: str, job: Job) -> bool:
    """Operators could name any secret as a receiver, so only one counts that an admin has allowed for this job."""
    names = [name for value in job.notify for name in secrets_of_receivers(value)]
    found = SecretStore(store).read(names) if names else {}
    restricted = [name for name, secret in found.items() if not secret.record.any_task]
    return any(not why_refused([name], found, job_id) for name in restricted)

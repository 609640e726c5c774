"""For `dts doctor`: which jobs and schedules are not trusted. Internal."""

from collections.abc import Iterator

from common.domain.formatting import json_object
from common.domain.versions import JOBS
from common.process.settings import Settings
from common.store.tasks import TaskStore
from dts_tools.doctor.verdicts import CheckResult, ok
from stage5_ops.automation.jobs.inputs import listed
from stage5_ops.automation.jobs.protection import current_job
from stage5_ops.automation.jobs.store import JobStore

SECTION = "jobs"


def checks(store: TaskStore, _settings: Settings) -> Iterator[CheckResult]:
    """Yield their names, which an admin needs before choosing DTS_UNTRUSTED. Raises Unavailable."""
    if JOBS not in store.used_features():
        return
    jobs = (current_job(store, job_id) for job_id in JobStore(store).ids())
    untrusted = [f"job {job.job_id}" for job in jobs if job and not job.trusted]
    untrusted += [
        f"schedule {stored.schedule_id}"
        for stored in store.schedules(sorted(store.schedule_ids()))
        if stored and not (stored.trusted or json_object(stored.spec_json).get("job"))
    ]
    yield ok("trust", f"not stored by an admin: {listed(untrusted)}" if untrusted else "all were stored by admins")

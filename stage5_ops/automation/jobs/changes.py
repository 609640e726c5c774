"""The admission of a job's definition."""

from dataclasses import dataclass
from functools import partial

from common.domain.errors import InvalidJob
from common.features.admission.admit import admit
from common.features.admission.work import Way, Work
from common.features.stage5.teams.store import read_project_of
from common.features.upgrades.versions import APPROVAL, JOBS, features_used
from common.features.workflows.function_names import tasks_by_path
from common.store.tasks import TaskStore
from stage5_ops.automation.jobs.model import Job, check_id
from stage5_ops.automation.jobs.parameter_uses import parameter_as_script
from stage5_ops.automation.jobs.protection import Protection
from stage5_ops.automation.jobs.store import JobStore, StoredJob


@dataclass(frozen=True, slots=True, kw_only=True)
class JobChange(Work):
    """A job that somebody wants to store, or to delete if `new` is None."""

    new: Job | None
    protection: Protection

    @property
    def bundles(self) -> list[str]:
        return self.new.bundles if self.new else []


def admit_job(store: TaskStore, job_id: str, job: Job | None, way: Way, protection: Protection | None = None) -> None:
    """Raise Rejected unless the caller may store this job, or delete it for None. Stores no job."""
    # Before the change, which would hide that the old revision has protected the jobs that it names.
    stored = JobStore(store).get(job_id)
    project = read_project_of(store.redis, store.keys, job_id)
    change = partial(JobChange, new=job, protection=protection or Protection(store), project=project)
    if job is None:
        admit(store, change(Way.DELETE, InvalidJob, (), (), job_id, [JOBS]))
        return
    check_id(job_id)
    if job.job_id not in (None, job_id):
        raise InvalidJob(f"jobId: it is {job.job_id!r} in the job, but {job_id!r} in the request; use one id")
    job.check_size()
    _refuse_new_code(job, stored)
    own = [JOBS, APPROVAL] if job.approvals else [JOBS]
    own += features_used((), (), [job])
    around = [part for part in (job.workflow, job.schedule) if part]
    admit(store, change(way, InvalidJob, list(job.tasks.values()), around, job_id, own))


def _refuse_new_code(job: Job, stored: StoredJob | None) -> None:
    """Raise InvalidJob if whoever runs a new or changed job could choose the script of its shell."""
    for path, task in tasks_by_path(job.task, job.workflow).items():
        for mistake in parameter_as_script(path, task, job.params):
            if not stored or stored.digest != job.digest():
                raise InvalidJob(mistake.message)

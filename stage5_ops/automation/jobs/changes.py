"""The admission of a job's definition."""

from dataclasses import dataclass
from functools import partial

from common.features.admission.admit import admit
from common.features.admission.work import Way, Work
from common.features.stage5.teams.store import read_project_of
from common.features.upgrades.versions import (
    ALLOW_EMPTY,
    APPROVAL,
    DEFAULT,
    FROM_PARAMETER,
    HOOK,
    JOBS,
    PARAMS_0_7,
    TASKS_IN_LINE,
    features_used,
)
from common.features.workflows.function_names import tasks_by_path
from common.store.tasks import TaskStore
from stage5_ops.automation.jobs.errors import InvalidJob
from stage5_ops.automation.jobs.model import Job, check_id
from stage5_ops.automation.jobs.parameter_uses import parameter_as_script, placeholders_of
from stage5_ops.automation.jobs.protection import Protection, current_job
from stage5_ops.automation.jobs.store import StoredJob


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
    stored = current_job(store, job_id)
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
    own = [name for name, used in ((JOBS, True), (APPROVAL, job.approvals), (HOOK, job.hook)) if used]
    own += [ALLOW_EMPTY] if any(parameter.allow_empty is not None for parameter in job.params.values()) else []
    own += [PARAMS_0_7] if job.timezone or any(param.needs_0_7 for param in job.params.values()) else []
    own += [FROM_PARAMETER] if any(map(placeholders_of, job.tasks.values())) else []
    own += [DEFAULT] if job.after and any(to.has_default for to in job.after.references.values()) else []
    own += features_used((), (), [job])
    # Older processes can't read `false` either, which turns the advice for a rollout off.
    own += ["oneAtATime"] if job.one_at_a_time is False else []
    own += [TASKS_IN_LINE] if job.one_at_a_time and job.task else []
    around = [part for part in (job.workflow, job.schedule) if part]
    admit(store, change(way, InvalidJob, list(job.tasks.values()), around, job_id, own))


def _refuse_new_code(job: Job, stored: StoredJob | None) -> None:
    """Raise InvalidJob if whoever runs a new or changed job could choose the script of its shell."""
    for path, task in tasks_by_path(job.task, job.workflow).items():
        for mistake in parameter_as_script(path, task, job.params):
            if not stored or stored.digest != job.digest():
                raise InvalidJob(mistake.message)

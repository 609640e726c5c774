"""The admission of a job's definition."""

from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial

from common.domain.errors import InvalidJob, Rejected
from common.features.admission.admit import admit
from common.features.admission.mistake import MOST
from common.features.admission.refusal import is_change, refuse, refused
from common.features.admission.work import Way, Work
from common.features.stage5.teams.store import read_project_of
from common.features.upgrades.versions import APPROVAL, JOBS, features_used
from common.store.tasks import TaskStore
from common.text.phrases import in_sequence, phrase
from stage5_ops.automation.jobs.change_warnings import Changes
from stage5_ops.automation.jobs.formerly import check_formerly, job_to_replace
from stage5_ops.automation.jobs.mistakes import mistakes_among_jobs, mistakes_in
from stage5_ops.automation.jobs.model import Job, check_id
from stage5_ops.automation.jobs.protection import Protection
from stage5_ops.automation.jobs.references.checks import problems_after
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
    project = read_project_of(store.redis, store.keys, job_id)
    change = partial(JobChange, new=job, protection=protection or Protection(store), project=project)
    if job is None:
        admit(store, change(Way.DELETE, InvalidJob, (), (), job_id, [JOBS]))
        return
    check_id(job_id)
    if job.job_id not in (None, job_id):
        raise InvalidJob(f"jobId: it is {job.job_id!r} in the job, but {job_id!r} in the request; use one id")
    job.check_size()
    own = [JOBS, APPROVAL] if job.approvals else [JOBS]
    own += features_used((), (), [job])
    around = [part for part in (job.workflow, job.schedule) if part]
    work = change(way, InvalidJob, list(job.tasks.values()), around, job_id, own)
    admit(store, replace(work, is_stored=lambda: not _changes_stored(JobStore(store).get(job_id), job)))
    check_formerly(store, job_id, job)
    if old := job_to_replace(store, job_id, job):
        admit_job(store, old, None, Way.DELETE, protection)


def refuse_job_mistakes(store: TaskStore, job_id: str, job: Job) -> None:
    """Raise InvalidJob if a job that is new or has changed has a mistake. Call it after `admit_job`."""
    jobs = JobStore(store)
    mistakes = refused([*mistakes_in(job), *mistakes_among_jobs(job, jobs.definition)])
    if mistakes and _changes_stored(jobs.get(job_id), job):
        refuse(mistakes, InvalidJob)
    refuse_lost_work(Changes(store, {job_id: job}, {}), InvalidJob)
    old = job_to_replace(store, job_id, job)
    broken = problems_after(store, {old: None, job_id: job}, {}) if old else []
    if users := [problem for problem in broken if not problem.run]:
        english = (
            "formerly: the job {} would be removed, but it is still used by {}. Change them all in one `dts apply`"
        )
        raise InvalidJob(phrase("formerly.used", english, old, ", ".join(user.id for user in users[:MOST])))
    if broken:
        raise InvalidJob(in_sequence([problem.message for problem in broken[:MOST]]))


def refuse_lost_work(changes: Changes, error: type[Rejected]) -> None:
    """Raise the error if these changes would give a job a rule that loses work."""
    if messages := [mistake.message for mistake in changes.mistakes()]:
        raise error(in_sequence(messages[:MOST]))


def _changes_stored(stored: StoredJob | None, job: Job) -> bool:
    # A damaged job is replaced by a new one.
    with suppress(InvalidJob):
        return stored is None or is_change(stored.job.document(), job.document())
    return True

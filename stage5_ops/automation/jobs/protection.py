"""Which jobs only admins may change."""

from collections.abc import Iterable
from contextlib import suppress
from functools import cache

from common.domain.errors import InvalidJob
from common.features.notifications.receivers import NotifyValue, secrets_of_receivers
from common.features.stage5.teams.names import Names
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from stage5_ops.access.secrets.store import SecretStore
from stage5_ops.automation.jobs.graph import paths_from
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.store import JobStore, StoredJob, needs_admin_text
from stage5_ops.base.store.jobs import JobHash, field_of_jobs, jobs_named_in


class Protection:
    """Reads only once which jobs name others, so use it for one request. Raises Unavailable."""

    def __init__(self, store: TaskStore) -> None:
        self._store, self._jobs = store, JobStore(store)
        self._names, self._users = Names(store), cache(self._users_in)

    def why(self, job_id: str, job: Job | None) -> str:
        """Return why only an admin may store this job, or delete it for None; '' if an operator may."""
        stored = self._jobs.get(job_id)
        # Both the new and the stored version count.
        for version in (job, _readable(stored)):
            if not version:
                continue
            if version.needs_admin:
                return needs_admin_text(job_id)
            if secret := self.receiver(job_id, version.notify):
                english = "the job {} sends to the secret {}, or would do so: only an admin may write or delete it"
                return phrase("job.receiver", english, repr(job_id), secret)
        return self._why_protected_by_others(job_id)

    def _why_protected_by_others(self, job_id: str) -> str:
        """Return a refusal if a protected job names this one, directly or through other jobs; otherwise ''."""
        for user, path in paths_from(job_id, self._naming).items():
            outer = self._job(user)
            if not outer or not self._is_protected_itself(user, outer):
                continue
            is_direct_step = path[1] == user and job_id in outer.step_jobs
            if is_direct_step:
                english = "the job {} is a step of the protected job {}: only an admin may write or delete it"
                return phrase("job.step-of", english, repr(job_id), repr(user))
            english = "the protected job {} depends on the job {}: only an admin may write or delete it"
            return phrase("job.depends-on", english, repr(user), repr(job_id))
        return ""

    def guard_of(self, job_id: str) -> str:
        """Return a protected job without `anyInput` that this job's values can reach: itself, a step, or ''."""
        for name in (job_id, *paths_from(job_id, self._step_jobs)):
            job = self._job(name)
            if job and not job.any_input and self.why(name, None):
                return name
        return ""

    def receiver(self, job_id: str, notify: Iterable[NotifyValue]) -> str:
        """Return a secret among these receivers that not every task may use, or ''. A missing one may become such."""
        names = [name for value in notify for name in secrets_of_receivers(value)]
        own = [name for name in names if self._names.project(name) == self._names.project(job_id)]
        found = SecretStore(self._store).read(own) if own else {}
        for name in names:
            is_for_any_task = name in found and found[name].record.any_task
            if not is_for_any_task:
                return name
        return ""

    def _step_jobs(self, job_id: str) -> Iterable[str]:
        job = self._job(job_id)
        return job.step_jobs if job else ()

    def _job(self, job_id: str) -> Job | None:
        return _readable(self._jobs.get(job_id))

    def _naming(self, job_id: str) -> list[str]:
        users = self._users(self._names.project(job_id)).get(job_id, ())
        return [user for user in users if (job := self._job(user)) and job_id in job.named_jobs]

    def _is_protected_itself(self, job_id: str, job: Job) -> bool:
        return job.needs_admin or bool(self.receiver(job_id, job.notify))

    def _users_in(self, project: str) -> dict[str, list[str]]:
        users: dict[str, list[str]] = {}
        for job_id, spec in field_of_jobs(self._store, JobHash.spec_json, frozenset([project])).items():
            for named in jobs_named_in(spec):
                users.setdefault(named, []).append(job_id)
        return users


def _readable(stored: StoredJob | None) -> Job | None:
    with suppress(InvalidJob):
        return stored.job if stored else None
    return None

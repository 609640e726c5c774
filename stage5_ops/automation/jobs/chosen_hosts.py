"""Refuses the runs of a stored job whose starter has chosen the host that gets a secret.

New jobs with such a parameter are refused (http_hosts.py). A stored one runs only with its default, which an admin has
written. The admission checks that, and the start gate again, because a step may get its value only later.
"""

from common.domain.errors import Rejected
from common.domain.task import TaskSpec
from common.features.stage5.jobs.job_run import JobRun
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from stage5_ops.automation.jobs.http_hosts import free_parameters, sent_secret
from stage5_ops.automation.jobs.store import JobStore

_REFUSAL = (
    "the parameter {0} chooses who gets the secret {1}, so the job {3} runs only with its default. "
    "To allow other values, an admin can give {0} {2}"
)


class ChosenHosts:
    """Use it for one request, because it reads each definition once. Raises Unavailable."""

    def __init__(self, store: TaskStore) -> None:
        self._store = store
        self._jobs = JobStore(store)
        self._refusals: dict[str, str] = {}

    def why_refused(self, task: TaskSpec, run: JobRun | None) -> str:
        """Return why this task of a run may not send its secrets; '' if it may."""
        if not (task.http and run and run.params and (task.secrets or sent_secret(task))):
            return ""
        # The items of a step have the same run.
        key = repr((run.job_id, run.revision, run.params))
        if key not in self._refusals:
            self._refusals[key] = self._why_run_is_refused(run)
        return self._refusals[key]

    def _why_run_is_refused(self, run: JobRun) -> str:
        stored = self._jobs.get(run.job_id)
        # Only an admin can let the run of a removed job have its secrets.
        if not stored:
            return ""
        if stored.revision != run.revision:
            stored = self._jobs.earlier(stored, run.revision) or stored
        try:
            job = stored.job
        except Rejected as error:
            return str(error)
        for task in job.tasks.values():
            for name, secret, limit in free_parameters(task, job.params):
                if run.params.get(name) != job.params[name].default:
                    return phrase("http.chosen-host", _REFUSAL, name, secret, limit, run.job_id)
        return ""

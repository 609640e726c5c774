"""Checks the field `formerly`, and the ids that it has taken over. open_work/renames.py moves the work."""

from common.domain.errors import InvalidJob, NeedsAdmin
from common.domain.tracing import caller
from common.features.stage5.teams.names import Names
from common.store.tasks import TaskStore
from common.text.formatting import json_object
from common.text.phrases import phrase
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.store import JobStore, needs_admin_text
from stage5_ops.automation.open_work.record_store import RecordStore
from stage5_ops.automation.open_work.rules.rule_store import RuleStore
from stage5_ops.automation.open_work.updates import Updates


def heir_of(store: TaskStore, job_id: str) -> str:
    """Return the job that has the records of this id: itself, unless it was renamed. Raises Unavailable."""
    stored = RuleStore(store).get(job_id)
    # The update ends a move that a process has left unfinished.
    return Updates(store).update(job_id).rule.job_id if stored.renamed_to or stored.renamed_from else job_id


def job_to_replace(store: TaskStore, job_id: str, job: Job) -> str:
    """Return the id in `formerly`, or '' if the job has none or has replaced it already. Raises Unavailable."""
    return job.formerly if job.formerly and heir_of(store, job.formerly) != job_id else ""


def check_formerly(store: TaskStore, job_id: str, job: Job) -> None:
    """Raise Rejected if the job's id was renamed, or if it must not replace the job in `formerly`."""
    jobs = JobStore(store)
    heir = heir_of(store, job_id)
    if heir not in (job_id, job.formerly) and (jobs.definition(heir) or {}).get("formerly"):
        english = (
            "the job {0} was renamed to {1}, so both would do the same work. Use the file of {1}. To rename it back, "
            "write `formerly: {1}` in {0}. To give the id to another job, first remove `formerly` from {1}"
        )
        raise InvalidJob(phrase("formerly.renamed", english, job_id, heir))
    if job.formerly == job_id:
        raise InvalidJob(phrase("formerly.itself", "formerly: write the id that the job had before, not its own"))
    if old := job_to_replace(store, job_id, job):
        _check_replaced(store, job_id, old)


def _check_replaced(store: TaskStore, job_id: str, old: str) -> None:
    names = Names(store)
    # First, because the other answers describe the old job.
    if names.project(old) != names.project(job_id):
        english = "formerly: {} is in another project than {}. A job can be renamed only within its project"
        raise InvalidJob(phrase("formerly.project", english, old, job_id))
    if (heir := heir_of(store, old)) != old:
        english = "formerly: the job {0} was renamed to {1} already. To replace that one, write `formerly: {1}`"
        raise InvalidJob(phrase("formerly.taken", english, old, heir))
    (schedule,) = store.schedules([old])
    if schedule and not json_object(schedule.spec_json).get("job"):
        english = "formerly: {0} is a schedule without a job. First remove it with `dts schedule remove {0}`"
        raise InvalidJob(phrase("formerly.schedule", english, old))
    if RecordStore(store).has_planned(old):
        english = "formerly: work of {} waits in a backfill or repair, which would end. Wait for that, or stop it"
        raise InvalidJob(phrase("formerly.planned", english, old))
    if JobStore(store).had_approval(old) and not caller.get().trusted:
        raise NeedsAdmin(needs_admin_text(old))

"""Removes a job. The console, the API and `dts apply` all use this, also for their dry runs.

Runs that have not started are cancelled, so that none begins after the removal. Runs that have started continue.
"""

from common.domain.errors import InvalidJob
from common.domain.status import Answer
from common.domain.tracing import acting_as
from common.features.admission.work import Way
from common.store.tasks import TaskStore
from stage5_ops.automation.jobs.changes import admit_job
from stage5_ops.automation.jobs.documents import AffectedRuns, JobRemoval
from stage5_ops.automation.jobs.references.checks import BrokenReference, problems_after, refusal_text
from stage5_ops.automation.jobs.references.unfinished_runs import own_runs
from stage5_ops.automation.jobs.store import JobStore, Writer
from stage5_ops.automation.open_work.record_store import RecordStore


def remove_job(store: TaskStore, job_id: str, writer: Writer) -> Answer:
    """Check the removal of a job, and carry it out: OK, NOT_FOUND or CONFLICT. Raises Rejected."""
    if broken := _check(store, job_id, writer):
        raise InvalidJob(refusal_text(broken, "deleted"))
    return delete_job(store, job_id, writer)


def preview_removal(store: TaskStore, job_id: str, writer: Writer) -> JobRemoval:
    """Take the steps of `remove_job` without writing. Raises Rejected if the caller may not remove the job."""
    broken = _check(store, job_id, writer)
    answer = JobStore(store).delete(job_id, writer, dry_run=True)
    return {
        "answer": str(answer),
        "refusal": refusal_text(broken, "deleted") if broken else "",
        "usedBy": [{"kind": user.kind, "id": user.id} for user in broken if not user.run],
        "neededBy": [{"workflowId": user.id, "name": user.run} for user in broken if user.run],
        **affected_runs(store, job_id),
    }


def affected_runs(store: TaskStore, job_id: str) -> AffectedRuns:
    """Return the part of the preview that needs no check. A check reads all jobs and all waiting tasks."""
    waiting, started = own_runs(store, job_id)
    return {
        "endsPlannedWork": RecordStore(store).has_planned(job_id),
        "cancelledRuns": [run.brief() for run in waiting],
        "continuingRuns": [run.brief() for run in started],
    }


def delete_job(store: TaskStore, job_id: str, writer: Writer) -> Answer:
    """Delete a job whose removal was checked: OK, NOT_FOUND or CONFLICT. Raises NeedsAdmin. It may be repeated."""
    jobs = JobStore(store)
    answer = jobs.delete(job_id, writer, dry_run=True)
    if answer is not Answer.OK:
        return answer
    # First, so that a crash in between leaves no run that waits for a job which is gone.
    _cancel_waiting_runs(store, job_id, writer.by)
    answer = jobs.delete(job_id, writer)
    if answer is Answer.OK:
        # Until the job was deleted, its schedule could create another run.
        _cancel_waiting_runs(store, job_id, writer.by)
    return answer


def _check(store: TaskStore, job_id: str, writer: Writer) -> list[BrokenReference]:
    """Return what could not run without the job. Raises Rejected if the caller may not remove it."""
    with acting_as(admin=writer.admin):
        admit_job(store, job_id, None, Way.DELETE)
    return problems_after(store, {job_id: None}, {})


def _cancel_waiting_runs(store: TaskStore, job_id: str, by: str) -> None:
    """The newest run is cancelled first, so that no waiting run gets the turn of a cancelled one."""
    waiting, _ = own_runs(store, job_id)
    JobStore(store).cancel_unstarted([run.ref for run in waiting], by)

"""Asks before a job is deleted, and deletes it."""

from flask import Response, request

from common.domain.errors import Rejected
from common.domain.status import Answer
from stage4_api.api.handling.routes import retry_once
from stage5_ops.automation.jobs.console.editor import sent_revision
from stage5_ops.automation.jobs.console.lookup import find_job, jobs_of, unknown
from stage5_ops.automation.jobs.documents import JobRemoval
from stage5_ops.automation.jobs.unfinished import (
    actual_removal,
    dropped_time_warnings,
    job_stop_warnings,
    lost_work_warnings,
)
from stage5_ops.automation.open_work.operations import StoreOpenWork
from stage5_ops.console.formats import quote_code
from stage5_ops.console.page_request import FlashMessage, PageRequest
from stage5_ops.console.sources import refuse_if_applied
from stage5_ops.console.translation import translated


def delete(visit: PageRequest) -> Response:
    """Delete the job, unless somebody else has changed it. With `ask`, show the result of a dry run."""
    job = find_job(visit)
    refuse_if_applied(visit, job)
    job_id, revision = job["jobId"], sent_revision()
    jobs, is_admin = jobs_of(visit), visit.may("admin")
    work = StoreOpenWork.on(visit.context.service).open_work(job_id, all_reasons=True)
    schedule = visit.context.service.schedule(job_id)
    try:
        removal = jobs.preview_delete_job(job_id, revision, is_admin)
        asks_again = _cancels_unseen_runs(removal)
        if ("ask" in request.form or asks_again) and removal["answer"] == Answer.OK:
            owed = work["jobs"][0] if work["jobs"] else None
            dropped = dropped_time_warnings(schedule)
            return visit.page(
                "job-deletion.html",
                live=False,
                job=job,
                revision=revision,
                removal=removal,
                owed=owed,
                dropped=dropped,
                asks_again=asks_again,
            )
        answer = Answer(removal["answer"])
        if answer is Answer.OK:
            answer = retry_once(lambda: jobs.delete_job(job_id, visit.by, revision, is_admin))
    except Rejected as error:
        why = quote_code(translated(str(error), visit.words))[:1000]
        return visit.then(f"/jobs/{job_id}/definition", FlashMessage("jobs.delete-refused", "note", {"why": why}))
    if answer is Answer.NOT_FOUND:
        raise unknown(job_id)
    if not answer.done:
        return visit.then(f"/jobs/{job_id}/definition", FlashMessage("jobs.not-deleted", "note"))
    removal = actual_removal(jobs, job_id, removal)
    warnings = visit.warnings(lost_work_warnings(work) + job_stop_warnings(job_id, removal, schedule))
    return visit.then("/jobs", FlashMessage("jobs.deleted", values={"id": job_id}), *warnings)


def _cancels_unseen_runs(removal: JobRemoval) -> bool:
    """Return whether the request answers a question that showed fewer waiting runs, or only older ones."""
    shown_count = request.form.get("shownCount", type=int)
    if shown_count is None:
        return False
    runs, shown_newest = removal["cancelledRuns"], request.form.get("shownNewest", "")
    return len(runs) > shown_count or any((run["createdAt"] or "") > shown_newest for run in runs)

"""What templates look up about the revisions of jobs. Internal."""

from contextlib import suppress

from common.domain.errors import DtsError
from common.domain.stage5.revisions import Document, older_revision_notes, retried_revisions
from stage5_ops.automation.jobs.console.lookup import jobs_of
from stage5_ops.console.page_request import PageRequest


def retry_notes(visit: PageRequest, run: Document) -> list[str]:
    """Return a note for each older revision that a retry of this task or workflow would run."""
    service = visit.context.service

    def read_task(task_id: str) -> Document | None:
        return {"job": task.job.document()} if (task := service.get(task_id)) and task.job else None

    with suppress(DtsError):
        return older_revision_notes(retried_revisions(run, read_task, service.workflow_steps), jobs_of(visit).job)
    return []


def commits_of(visit: PageRequest, job_id: str) -> dict[int, str | None]:
    """Return the commits of a job by their revisions; none for runners."""
    revisions = jobs_of(visit).job_revisions(job_id) if visit.may("viewer") else None
    return {revision["revision"]: revision.get("commit") for revision in revisions or ()}

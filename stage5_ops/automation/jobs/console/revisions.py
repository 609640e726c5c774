"""What templates look up about the revisions of jobs."""

from contextlib import suppress
from itertools import takewhile

from common.domain.errors import DtsError
from common.domain.status import Status
from common.features.queries.answers import TaskDocument
from common.features.queries.documents import task_document
from common.features.stage5.jobs.revisions import older_revision_notes, retried_runs
from common.features.stage5.run_warnings import newer_run
from common.features.workflows.answers import StepDocument, WorkflowDocument
from common.features.workflows.retry_progress import AFRESH, drops_progress
from common.features.workflows.steps import listed_tasks
from common.text.phrases import phrase
from stage5_ops.automation.jobs.console.lookup import jobs_of
from stage5_ops.base.runs import Run
from stage5_ops.console.page_request import PageRequest


def retry_notes(visit: PageRequest, run: TaskDocument | WorkflowDocument) -> list[str]:
    """Return the notes about older revisions, progress and newer rollouts for a retry of this task or workflow."""
    service = visit.context.service

    def read_task(task_id: str) -> TaskDocument | None:
        task = service.get(task_id)
        return task_document(task) if task else None

    def tasks_of(run_id: str) -> list[StepDocument]:
        return listed_tasks(child["steps"]) if (child := service.workflow_steps(run_id)) else []

    with suppress(DtsError):
        parts = list(retried_runs(run, read_task, service.workflow_steps))
        notes = older_revision_notes(parts, jobs_of(visit).job)
        if run.get("progress") or ("steps" in run and drops_progress(listed_tasks(run["steps"]), tasks_of)):
            notes.append(AFRESH)
        is_rollout = run.get("job") and not run.get("parent") and any(part.get("each") for part in parts)
        return notes + (_newer_success_notes(visit, Run.of(run)) if is_rollout else [])
    return []


def newer_success(visit: PageRequest, run: Run) -> Run | None:
    """Return the newest success among the job's last 100 runs, if it is newer than this run."""
    page = jobs_of(visit).job_runs(run.job_id, 100) if run.job_id else None
    listed = (Run.of({**other, "jobId": run.job_id}) for other in (page["runs"] if page else ()))
    newer = takewhile(lambda other: other.ref != run.ref, listed)
    return next((other for other in newer if other.status is Status.SUCCESS), None)


def _newer_success_notes(visit: PageRequest, run: Run) -> list[str]:
    """Return a note about a newer success, unless the run has it as a warning."""
    success = newer_success(visit, run)
    messages = [newer_run(success.short_id)] if success else []
    shown = [warning.message for warning in run.warnings]
    return [phrase("run-warning.note", "Warning: {}.", message) for message in messages if message not in shown]


def commits_of(visit: PageRequest, job_id: str) -> dict[int, str | None]:
    """Return the commits of a job by their revisions; none for runners."""
    revisions = jobs_of(visit).job_revisions(job_id) if visit.may("viewer") else None
    return {revision["revision"]: revision.get("commit") for revision in revisions or ()}

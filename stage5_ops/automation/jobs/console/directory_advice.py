"""How to fix a job whose run has failed because of its working directory."""

from contextlib import suppress
from dataclasses import dataclass

from common.domain.errors import DtsError
from common.features.queries.answers import TaskDocument
from common.text.phrases import id_of, values_of
from stage5_ops.automation.jobs.console.filled_form import filled_form
from stage5_ops.automation.jobs.console.lookup import is_editable, jobs_of
from stage5_ops.automation.jobs.console.new_job import JobForm
from stage5_ops.automation.jobs.documents import JobDocument
from stage5_ops.automation.jobs.model import Job
from stage5_ops.base.stored_errors import with_phrase_id
from stage5_ops.console.page_request import PageRequest

_MISSING_SCRIPT = "stored.missing-script"
_ERRORS = (_MISSING_SCRIPT, "stored.missing-cwd", "stored.closed-cwd")


@dataclass(frozen=True, slots=True)
class DirectoryAdvice:
    """Sentences in the user's language, and the address at which this user can fix the job, if there is one."""

    sentences: list[str]
    link: str = ""


def directory_advice(visit: PageRequest, task: TaskDocument) -> DirectoryAdvice | None:
    """Return the advice for a failed task of a job. Returns None for other errors, and if the job can't be read."""
    error = with_phrase_id(task["error"] or "")
    run = task.get("job")
    if not (run and id_of(error) in _ERRORS and visit.may("viewer")):
        return None
    had_no_directory = id_of(error) == _MISSING_SCRIPT and not task.get("cwd")
    with suppress(DtsError):
        if job := jobs_of(visit).job(run["jobId"]):
            if _has_changed(Job.of_document(job), task):
                return DirectoryAdvice([visit.words("directory.changed")])
            return _advice(visit, job, values_of(error)[0] if had_no_directory else "")
    return None


def _has_changed(job: Job, task: TaskDocument) -> bool:
    """Return whether the job has got another working directory or its first files since the task ran."""
    has_new_files = bool(job.files) and not task.get("files")
    return has_new_files or all(step.cwd != task.get("cwd") for step in job.tasks.values())


def _advice(visit: PageRequest, job: JobDocument, script: str) -> DirectoryAdvice:
    """`script` is the missing file if the task had no working directory, and '' if it had a wrong one."""
    words = visit.words
    sentences = [words("directory.empty")] if script else []
    if source := job.get("source"):
        change = words("directory.add-to-file", script=script) if script else words("directory.correct")
        return DirectoryAdvice([*sentences, words("directory.source", source=source), change, words("directory.apply")])
    if not is_editable(visit, job):
        return DirectoryAdvice([*sentences, words("directory.ask")])
    link = f"/jobs/{job['jobId']}/edit"
    if isinstance(filled_form(job, words), JobForm):
        return DirectoryAdvice([*sentences, words("directory.enter"), words("directory.save")], f"{link}#cwd")
    change = words("directory.add") if script else words("directory.correct")
    return DirectoryAdvice([*sentences, change, words("directory.save")], link)

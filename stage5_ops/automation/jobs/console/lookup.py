"""Finds the job that a page is about, and says who may edit it."""

import re
from contextlib import suppress

from flask import Response, g

from common.domain.errors import DtsError, InvalidJob
from common.features.schedules.timetable import ID
from common.text.phrases import phrase
from stage4_api.api.handling.problems import NOT_FOUND, Problem
from stage5_ops.automation.jobs.console.listing import StoreJobListing
from stage5_ops.automation.jobs.documents import JobDocument
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.operations import StoreJobs
from stage5_ops.automation.jobs.references.runs import CHILD_STEP
from stage5_ops.automation.jobs.run_routes import numbered_run
from stage5_ops.console.page_request import PageRequest, redirect_to


def jobs_of(visit: PageRequest) -> StoreJobs:
    """Return the operations on jobs. For a runner, they know only its own jobs."""
    return StoreJobs.on(visit.context.service)


def id_of(visit: PageRequest) -> str:
    """Return the job's id from the path. Raises Problem if no job can have it."""
    if not re.fullmatch(ID, job_id := visit.path["job_id"]):
        raise unknown(job_id)
    return job_id


def find_job(visit: PageRequest) -> JobDocument:
    """Return the job in the path. Raises Problem if there is none."""
    found = jobs_of(visit).job(id_of(visit))
    if found is None:
        raise unknown(id_of(visit))
    return found


def job_title(visit: PageRequest, job_id: str) -> str:
    """Return the title of a job, or else its id."""
    return _titles(visit).get(job_id, job_id)


def job_description(visit: PageRequest, job_id: str) -> str:
    """Return the current description of a job; '' if the job is deleted, or can't be read."""
    with suppress(DtsError):
        if job := jobs_of(visit).job(job_id):
            return job.get("description") or ""
    return ""


def jobs_titled(visit: PageRequest, text: str) -> list[str]:
    """Return the ids of the jobs with this title or, without any, with a title that contains the text."""
    if not text:
        return []
    wanted = text.casefold()
    titles = {job_id: title.casefold() for job_id, title in _titles(visit).items() if job_id != text}
    equal = [job_id for job_id, title in titles.items() if title == wanted]
    return equal or [job_id for job_id, title in titles.items() if wanted in title]


def _titles(visit: PageRequest) -> dict[str, str]:
    """A page reads the titles of all jobs in one call."""
    if "job_titles" not in g:
        g.job_titles = {}
        with suppress(DtsError):
            g.job_titles = StoreJobListing.on(visit.context.service).job_titles()
    titles: dict[str, str] = g.job_titles
    return titles


def open_run(visit: PageRequest) -> Response:
    """Lead from the number of a run to its page."""
    return redirect_to(numbered_run(visit.context, id_of(visit), visit.path["number"]).page)


def unknown(job_id: str) -> Problem:
    """Return the error for an unknown job."""
    return Problem(NOT_FOUND, phrase("page.no-job", "there is no job {}", repr(job_id[:100])))


def is_editable(visit: PageRequest, job: JobDocument) -> bool:
    """Return whether to offer the user to edit and delete this job."""
    if job.get("source") or not visit.may("operator"):
        return False
    with suppress(InvalidJob):
        return visit.may("admin") or not Job.of_document(job).needs_admin
    return False


def child_job(content: object) -> str:
    """Return the job that a step starts, if this is the stand-in for its command. Otherwise, return ''."""
    found = isinstance(content, str) and re.fullmatch(f"{CHILD_STEP}({ID})", content)
    return found[1] if found else ""

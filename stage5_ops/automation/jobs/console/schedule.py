"""A job's own schedule, for its page."""

from contextlib import suppress

from common.domain.errors import Unavailable
from common.features.operations.declarations import Document
from stage5_ops.automation.jobs.documents import JobDocument
from stage5_ops.console.page_request import PageRequest


def schedule_of(visit: PageRequest, job: JobDocument) -> Document | None:
    """Return the job's own schedule. It is None for a runner, and if it can't be read now."""
    if job["schedule"] and visit.may("viewer"):
        # The job can be run and paused without it.
        with suppress(Unavailable):
            return visit.context.service.schedule(job["jobId"])
    return None

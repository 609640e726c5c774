"""The schedules on the page of their job."""

from contextlib import suppress

from common.domain.errors import Unavailable
from common.features.operations.declarations import Document
from stage5_ops.automation.jobs.documents import JobDocument
from stage5_ops.base.store.schedules import is_paused
from stage5_ops.console.page_request import PageRequest

_SEARCHED = 200


def schedule_of(visit: PageRequest, job: JobDocument) -> Document | None:
    """Return the job's own schedule. It is None for a runner, and if it can't be read now."""
    if job["schedule"] and visit.may("viewer"):
        # The job can be run and paused without it.
        with suppress(Unavailable):
            return visit.context.service.schedule(job["jobId"])
    return None


def still_starting(visit: PageRequest, job: JobDocument) -> list[str]:
    """Return the ids of the other schedules that start a paused job; none if they can't be read now."""
    job_id = job["jobId"]
    if is_paused(job["paused"], visit.context.clock.time()) and visit.may("viewer"):
        with suppress(Unavailable):
            found = visit.context.service.find_schedules(f"job {job_id}", False, _SEARCHED)["schedules"]
            active = [schedule for schedule in found if schedule["next"] and schedule["scheduleId"] != job_id]
            return [schedule["scheduleId"] for schedule in active if schedule.get("job") == job_id]
    return []

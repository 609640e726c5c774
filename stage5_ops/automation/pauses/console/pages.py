"""The page of a pause, and what other pages show of pauses."""

from contextlib import suppress

from flask import Response, g

from common.domain.errors import DtsError
from common.features.operations.declarations import role_of
from stage5_ops.automation.pause_records.documents import Pause
from stage5_ops.automation.pause_records.texts import pause_covers
from stage5_ops.automation.pauses.console.operations import StorePausePages
from stage5_ops.automation.pauses.console.pausing import pause_selected
from stage5_ops.automation.pauses.console.resuming import resume_pause, resume_selected
from stage5_ops.automation.pauses.operations import StorePauses
from stage5_ops.console.page_request import PageRequest, PageRoute


def show_pause(visit: PageRequest) -> Response:
    """Show the jobs of a pause, and what it does not stop."""
    pause = StorePausePages.on(visit.context.service).pause_with_warnings(visit.path["pause_id"])
    return visit.page("pause.html", 200 if pause else 404, live=False, pause=pause)


def pauses_of(visit: PageRequest, job_id: str = "") -> list[Pause]:
    """Return the pauses of the job and the schedule with an id, or else all. A page is useful without them."""
    # Several parts of one page ask.
    known: dict[str, list[Pause]] = g.setdefault("pauses", {})
    if job_id not in known and visit.may("viewer"):
        with suppress(DtsError):
            known[job_id] = StorePauses.on(visit.context.service).pauses(job_id)["pauses"]
    return known.setdefault(job_id, [])


def job_is_paused(visit: PageRequest, job_id: str) -> bool:
    """Return whether a pause is known to cover the job now."""
    if visit.may("viewer"):
        return any(pause["state"] == "active" and pause["jobs"] for pause in pauses_of(visit, job_id))
    with suppress(DtsError):
        return StorePausePages.on(visit.context.service).job_is_paused(job_id)
    return False


TEMPLATE_GLOBALS = {"pause_covers": pause_covers, "job_is_paused": job_is_paused, "pauses_of": pauses_of}
PAGES = [
    PageRoute("POST", "/jobs/pause", role_of(StorePauses.pause_jobs), pause_selected, tall=True),
    PageRoute("POST", "/jobs/resume", role_of(StorePauses.resume_jobs), resume_selected, tall=True),
    PageRoute("GET", "/pauses/<pause_id>", role_of(StorePauses.pauses), show_pause),
    PageRoute("POST", "/pauses/<pause_id>/resume", role_of(StorePauses.resume_jobs), resume_pause, tall=True),
]

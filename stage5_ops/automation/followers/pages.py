"""What the pages of jobs and runs show of followers. They also open if that can't be read. Internal."""

from contextlib import suppress

from common.domain.errors import DtsError
from stage5_ops.automation.followers.documents import Follower, FollowerStart, RunLinks
from stage5_ops.automation.followers.operations import StoreFollowers
from stage5_ops.base.runs import Run
from stage5_ops.console.page_request import PageRequest, PageRoute

LISTED = 3


def followers_of(visit: PageRequest, job_id: str) -> list[Follower]:
    """Return the jobs that a run of this one can start."""
    with suppress(DtsError):
        if found := StoreFollowers.on(visit.context.service).job_followers(job_id):
            return found["followers"]
    return []


def missed_starts(visit: PageRequest, job_id: str) -> list[FollowerStart]:
    """Return the last times when a follower did not start."""
    with suppress(DtsError):
        starts = StoreFollowers.on(visit.context.service).follower_starts(job_id)
        return [start for start in starts if start["state"] not in ("started", "later", "due")][:LISTED]
    return []


def run_links(visit: PageRequest, run: Run) -> RunLinks | None:
    """Return the runs before and after the run of a job."""
    if run.number and visit.may("viewer"):
        with suppress(DtsError):
            return StoreFollowers.on(visit.context.service).run_links(run.job_id, run.number)
    return None


TEMPLATE_GLOBALS = {"followers_of": followers_of, "missed_starts": missed_starts, "run_links": run_links}
PAGES: list[PageRoute] = []

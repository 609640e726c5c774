"""What the pages of jobs and runs show of followers. They also open if that can't be read."""

from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from flask import g

from common.domain.errors import DtsError
from stage5_ops.automation.followers.documents import Follower, FollowerStart, RunLinks
from stage5_ops.automation.followers.operations import StoreFollowers
from stage5_ops.automation.jobs.console.lookup import job_title
from stage5_ops.automation.open_work.console.pages import missing_runs
from stage5_ops.automation.open_work.operations import MOST_LISTED, StoreOpenWork
from stage5_ops.base.runs import Run
from stage5_ops.base.store.jobs import leaders_in
from stage5_ops.console.page_request import PageRequest, PageRoute

LISTED = 3
MOST_CHAINS = 20
"""Of how many waiting followers a page reads the further followers. Each takes a call."""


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
        return [start for start in starts if start["state"] not in ("started", "later", "due", "inputs")][:LISTED]
    return []


def run_links(visit: PageRequest, run: Run) -> RunLinks | None:
    """Return the runs before and after the run of a job."""
    if run.number and visit.may("viewer"):
        with suppress(DtsError):
            return StoreFollowers.on(visit.context.service).run_links(run.job_id, run.number)
    return None


def leaders_with_missing_runs(visit: PageRequest, follower_id: str) -> list[str]:
    """Return the jobs with missing runs that this one follows for each day. A page reads those jobs once."""
    if "leaders_with_missing_runs" not in g:
        g.leaders_with_missing_runs = {}
        with suppress(DtsError):
            g.leaders_with_missing_runs = _leaders_by_follower(visit) if missing_runs(visit) else {}
    return sorted(g.leaders_with_missing_runs.get(follower_id, ()))


def _leaders_by_follower(visit: PageRequest) -> dict[str, set[str]]:
    jobs = StoreOpenWork.on(visit.context.service).open_work("", MOST_LISTED, 1, all_reasons=True)["jobs"]
    leaders: dict[str, set[str]] = {}
    for job in jobs:
        for follower_id in job["work"][0]["followers"]:
            leaders.setdefault(follower_id, set()).add(job["jobId"])
    for direct in list(leaders)[:MOST_CHAINS]:
        waiting = {direct}
        for follower in followers_of(visit, direct):
            if follower["after"] in waiting and follower["when"] != "failure":
                waiting.add(follower["jobId"])
                leaders.setdefault(follower["jobId"], set()).update(leaders[direct])
    return leaders


def leader_titles(visit: PageRequest, job: Mapping[str, Any]) -> str:
    """Return the titles of the jobs that this one follows."""
    return " + ".join(job_title(visit, leader) for leader in leaders_in(job))


TEMPLATE_GLOBALS = {
    "leader_titles": leader_titles,
    "leaders_in": leaders_in,
    "followers_of": followers_of,
    "leaders_with_missing_runs": leaders_with_missing_runs,
    "missed_starts": missed_starts,
    "run_links": run_links,
}
PAGES: list[PageRoute] = []

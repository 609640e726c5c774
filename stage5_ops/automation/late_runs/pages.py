"""The console's list of late runs."""

from flask import Response

from common.features.operations.declarations import role_of
from stage5_ops.automation.late_runs.operations import StoreLateRuns
from stage5_ops.console.page_request import PageRequest, PageRoute

SHOWN = 200


def list_late_runs(visit: PageRequest) -> Response:
    """Show the late runs that have not ended, then those that have."""
    found = StoreLateRuns.on(visit.context.service).late_runs(SHOWN, ended=True)
    return visit.page("late-runs.html", live=True, runs=found.runs, count=found.open)


PAGES = [PageRoute("GET", "/late", role_of(StoreLateRuns.late_runs), list_late_runs, menu="late", menu_group="cluster")]

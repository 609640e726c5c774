"""Sends the ticked rows of the list of jobs as one file."""

import re

from flask import Response, request

from common.domain.batches import batches
from common.domain.errors import Unavailable
from common.features.operations.declarations import role_of
from common.features.schedules.timetable import ID
from stage5_ops.automation.apply.kinds import Stored
from stage5_ops.automation.downloads.file import file_text
from stage5_ops.automation.downloads.operations import StoreDownloads
from stage5_ops.automation.jobs.console.job_list import LISTED
from stage5_ops.automation.pauses.operations import StorePauses
from stage5_ops.base.store.schedules import is_paused
from stage5_ops.console.caching_service import stale
from stage5_ops.console.page_request import FlashMessage, PageRequest, PageRoute
from stage5_ops.console.security import safe_return_path

BATCH = 10
"""How many definitions one call reads. Each can be as large as a workflow."""


def download(visit: PageRequest) -> Response:
    """Send the file, or return to the list if it would be empty."""
    back = safe_return_path(request.form.get("back", "/jobs"))
    ticked = sorted({name for name in request.form.getlist("schedule") if re.fullmatch(ID, name)})
    if not ticked:
        return visit.then(back, FlashMessage("jobs.none-ticked", "note"))
    if len(ticked) > LISTED:
        return visit.then(back, FlashMessage("download.too-many", "note", {"n": LISTED}))
    found = _read(visit, ticked)
    if not found:
        return visit.then(back, FlashMessage("download.nothing", "note"))
    missing = sorted(set(ticked) - {stored["id"] for stored in found})
    text = file_text(found, missing, _paused(visit, found), visit.words)
    headers = {"Content-Disposition": "attachment; filename=jobs.yaml"}
    return Response(text, headers=headers, content_type="application/yaml; charset=utf-8")


def _read(visit: PageRequest, ticked: list[str]) -> list[Stored]:
    """Leave out definitions that are missing or damaged. Raises Unavailable."""
    downloads = StoreDownloads.on(visit.context.service)
    found: list[Stored] = []
    for batch in batches(ticked, BATCH):
        found += downloads.definitions(batch)
        if old := stale():
            # Applying old definitions would undo newer changes.
            raise Unavailable(old.why)
    return [stored for stored in found if stored["definition"]]


def _paused(visit: PageRequest, found: list[Stored]) -> set[str]:
    """Return the jobs with a pause that is not a part of their definition."""
    pauses = StorePauses.on(visit.context.service).pauses()["pauses"]
    jobs = {job_id for pause in pauses for job_id in (*pause["jobs"], *pause["schedules"])}
    for stored in found:
        paused = stored.get("paused")
        written = stored["definition"].get("schedule", {}).get("paused")
        if paused != written and is_paused(paused, visit.context.clock.time()):
            jobs.add(stored["id"])
    return jobs


PAGES = [PageRoute("POST", "/jobs/download", role_of(StoreDownloads.definitions), download, tall=True)]

"""The page for a backfill: it takes a period in the schedule's time zone, and lists the runs before they start."""

import hashlib
import re
from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from itertools import groupby
from typing import Any
from urllib.parse import urlencode

from flask import Response, request

from common.domain.errors import Rejected, Unanswered
from common.features.operations.declarations import role_of
from common.features.schedules.timetable import load_zone, to_utc, with_zone
from common.service.store_service import StoreService
from stage5_ops.automation.open_work.operations import StoreOpenWork
from stage5_ops.automation.repairs.backfills.documents import PlannedTime
from stage5_ops.automation.repairs.backfills.operations import StoreBackfills
from stage5_ops.console.page_request import FlashMessage, PageRequest, PageRoute
from stage5_ops.system.pages.schedules import id_of, unknown

ENDS = {"from": "T00:00", "until": "T23:59"}
Times = Sequence[PlannedTime]


def show_backfill(visit: PageRequest) -> Response:
    """Show the form, and the missing runs of the period in the address."""
    schedule = visit.context.service.schedule(id_of(visit))
    if schedule is None:
        raise unknown(id_of(visit))
    if job_id := _job_with_days(visit, schedule):
        return visit.then(f"/jobs/{job_id}/backfill")
    zone = schedule.get("timezone", "UTC")
    shown = {"live": False, "schedule": schedule, "zone": zone}
    period = _period(request.args)
    if not any(period.values()):
        return visit.page("backfill.html", period=_yesterday(visit, zone), **shown)
    try:
        first = to_utc(with_zone(period["from"], zone))
        last = to_utc(with_zone(_end_of(period["until"]), zone, end=True))
        if last < first:
            raise Rejected(visit.words("backfill.reversed"))
        times = _missing(visit, first, last)
    except Rejected as error:
        return visit.page("backfill.html", 400, period=period, wrong=str(error), **shown)
    return visit.page("backfill.html", period=period, times=times, listed=_digest(times), **shown)


def backfill(visit: PageRequest) -> Response:
    """Create the runs that the page has listed. If others are missing by now, list those instead."""
    schedule_id = id_of(visit)
    form = request.form
    listing = f"/schedules/{schedule_id}/backfill?{urlencode(_period(form))}"
    if "listed" not in form:
        return visit.then(listing)
    first = to_utc(form.get("first", ""))
    last = to_utc(form.get("last", ""))
    times = _missing(visit, first, last)
    if _digest(times) != form["listed"]:
        return visit.then(listing, FlashMessage("backfill.changed", "note"))
    count = 0
    for stretch in _stretches(times):
        try:
            filled = visit.context.service.backfill_schedule(schedule_id, stretch[0], stretch[-1], visit.by).document
        except Unanswered:
            return visit.then(listing, FlashMessage("backfill.unanswered", "note"))
        if filled is None:
            return visit.then(listing, FlashMessage("backfill.changed", "note"))
        count += len(filled.get("taskIds") or filled.get("workflowIds") or ())
    done = FlashMessage("backfill.OK", "good" if count else "note", {"n": count})
    return visit.then(f"/schedules/{schedule_id}", done)


def _job_with_days(visit: PageRequest, schedule: Mapping[str, Any]) -> str:
    """Return the job of a schedule if its days count, or ''. People think of those days, and not of the times."""
    job_id = schedule.get("job", "")
    rule = StoreOpenWork.on(visit.context.service).repair_rule(job_id) if job_id else None
    return str(job_id) if rule and rule["repair"] == "all" else ""


def _stretches(times: Times) -> list[list[str]]:
    """Split the times at those that are skipped, because a backfill takes a whole period."""
    groups = groupby(times, key=lambda time: time["action"])
    return [[time["utc"] for time in stretch] for action, stretch in groups if action == "run"]


def _period(fields: Mapping[str, str]) -> dict[str, str]:
    """Return both ends as the form shows them. A date without a time includes its whole day."""
    period = {name: fields.get(name, "")[:64] for name in ENDS}
    for name, time in ENDS.items():
        if re.fullmatch(r"\d{4}-\d\d-\d\d", period[name]):
            period[name] += time
    return period


def _yesterday(visit: PageRequest, zone: str) -> dict[str, str]:
    day = datetime.fromtimestamp(visit.context.clock.time(), load_zone(zone).info).date() - timedelta(days=1)
    return {name: f"{day}{time}" for name, time in ENDS.items()}


def _end_of(minute: str) -> str:
    """Return the last second of a minute, so that a period until 23:59 has all runs of its day."""
    return f"{minute}:59" if re.fullmatch(r".*T\d\d:\d\d", minute) else minute


def _missing(visit: PageRequest, first: str, last: str) -> Times:
    plan = StoreBackfills.on(visit.context.service).plan_backfill(id_of(visit), first, last)
    if plan is None:
        raise unknown(id_of(visit))
    return plan["times"]


def _digest(times: Times) -> str:
    shown = [time["local"] + time["action"] for time in times]
    return hashlib.blake2b(" ".join(shown).encode(), digest_size=8).hexdigest()


PAGES = [
    PageRoute("GET", "/schedules/<schedule_id>/backfill", role_of(StoreService.backfill_schedule), show_backfill),
    PageRoute("POST", "/schedules/<schedule_id>/backfill", role_of(StoreService.backfill_schedule), backfill),
]

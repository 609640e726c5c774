"""The page for the backfill of a job: it takes days, and shows the plan before it starts."""

from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Self
from urllib.parse import urlencode

from flask import Response, request

from common.clock import SystemClock
from common.domain.errors import Rejected, Unanswered
from common.features.operations.declarations import role_of
from common.text.timestamps import from_seconds
from stage4_api.api.handling.problems import NOT_FOUND, Problem
from stage4_api.api.handling.requests import parse_path
from stage5_ops.automation.jobs.api_models import IDS
from stage5_ops.automation.jobs.operations import StoreJobs
from stage5_ops.automation.repairs.backfills.documents import JobBackfillPlan
from stage5_ops.automation.repairs.backfills.operations import MOST_AT_ONCE, StoreBackfills
from stage5_ops.automation.repairs.documents import LeftOutWork
from stage5_ops.automation.repairs.operations import StoreRepairs
from stage5_ops.console.caching_service import reset_deadline, use_form_limit
from stage5_ops.console.names import caller_name
from stage5_ops.console.page_request import FlashMessage, PageRequest, PageRoute


@dataclass(frozen=True, slots=True)
class _Form:
    first: str
    last: str
    again: bool
    followers: bool
    at_once: int
    """With 0, the `overlap` of the schedule decides."""

    @classmethod
    def of(cls, fields: Mapping[str, str]) -> Self:
        first = fields.get("from", "").strip()[:40]
        last = fields.get("until", "").strip()[:40]
        typed = fields.get("at-once", "")[:9]
        at_once = min(int(typed), MOST_AT_ONCE) if typed.isdecimal() else 0
        return cls(first, last or first, "again" in fields, fields.get("followers") != "no", at_once)

    @property
    def days(self) -> str:
        return f"{self.first}..{self.last}"

    @property
    def fields(self) -> dict[str, str]:
        again = {"again": "on"} if self.again else {}
        followers = {} if self.followers else {"followers": "no"}
        return {"from": self.first, "until": self.last, **again, **followers}


def show_backfill(visit: PageRequest) -> Response:
    """Show the form, and the plan for the days in the address."""
    job_id = _job_id(visit)
    form = _Form.of(request.args)
    if not StoreJobs.on(visit.context.service).job(job_id):
        raise Problem(NOT_FOUND, f"there is no job {job_id!r}")
    shown: dict[str, Any] = {"job_id": job_id, "form": form, "most_at_once": MOST_AT_ONCE}
    if not form.first:
        return visit.page("job-backfill.html", live=False, **shown)
    # Planning thousands of runs takes longer than other pages may.
    use_form_limit()
    reset_deadline()
    shown["shown_at"] = from_seconds(SystemClock().time())
    try:
        plan = _backfills(visit).plan_job_backfill(job_id, form.days, form.again, form.followers)
    except Rejected as error:
        return visit.page("job-backfill.html", 400, live=False, wrong=str(error), **shown)
    return visit.page("job-backfill.html", live=False, plan=plan, left_out=_by_reason(plan), **shown)


def start_backfill(visit: PageRequest) -> Response:
    """Start the plan that the page has shown. If it has changed, show the new one."""
    job_id = _job_id(visit)
    form = _Form.of(request.form)
    listing = f"/jobs/{job_id}/backfill?{urlencode(form.fields | {'at-once': str(form.at_once)})}"
    plan_id = request.form.get("plan", "")[:100]
    try:
        repair = _backfills(visit).backfill_job(
            job_id, form.days, plan_id, visit.by, form.again, form.followers, form.at_once
        )
    except Unanswered:
        return visit.then(listing, FlashMessage("backfills.unanswered", "note"))
    except Rejected:
        return visit.then(listing, _why_refused(visit, job_id))
    return visit.then(f"/repairs/{repair['repairId']}" if repair else listing)


def _why_refused(visit: PageRequest, job_id: str) -> FlashMessage:
    """Name a backfill that has started since the plan was shown, because the new plan of a recompute looks the same."""
    shown_at = request.form.get("shown-at", "")
    for repair in StoreRepairs.on(visit.context.service).repairs():
        backfill = repair["backfill"]
        if backfill and backfill["jobId"] == job_id and shown_at and repair["createdAt"] >= shown_at:
            values = {"by": caller_name(repair["createdBy"], visit.words), "days": backfill["days"]}
            return FlashMessage("backfills.overtaken", "note", values)
    return FlashMessage("backfills.plan-changed", "note")


def _by_reason(plan: JobBackfillPlan | None) -> dict[str, list[LeftOutWork]]:
    groups = defaultdict(list)
    for work in plan["leftOut"] if plan else ():
        groups[work["reason"]["code"]].append(work)
    return groups


def _job_id(visit: PageRequest) -> str:
    return parse_path({"jobId": visit.path["job_id"]}, IDS)["jobId"]


def _backfills(visit: PageRequest) -> StoreBackfills:
    return StoreBackfills.on(visit.context.service)


PAGES = [
    PageRoute("GET", "/jobs/<job_id>/backfill", role_of(StoreBackfills.plan_job_backfill), show_backfill),
    PageRoute("POST", "/jobs/<job_id>/backfill", role_of(StoreBackfills.backfill_job), start_backfill),
]

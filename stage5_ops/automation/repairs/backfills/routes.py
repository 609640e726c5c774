"""Backfills in the REST API."""

from pydantic import Field

from stage4_api.api.handling.answer_models import fields_from
from stage4_api.api.handling.operation_routes import plain_route, route_for
from stage4_api.api.handling.problems import INVALID_BODY, INVALID_JOB, INVALID_SCHEDULE, NOT_FOUND, Problem
from stage4_api.api.handling.requests import json_body
from stage4_api.api.handling.routes import ApiModel, Context, Reply, Request, ResponseSpec
from stage4_api.api.more_routes.schedule_models import Backfill
from stage5_ops.automation.jobs.api_models import IDS
from stage5_ops.automation.repairs.backfills import documents
from stage5_ops.automation.repairs.backfills.operations import MOST_AT_ONCE, StoreBackfills
from stage5_ops.automation.repairs.routes import LeftOutWork, PlannedWork, Repair


class BackfillRange(ApiModel):
    """Which work of a job to backfill."""

    model_config = ApiModel.model_config | {"extra": "forbid"}

    days: str = Field(max_length=100, description="like 2026-12-01..2026-12-31; each end can be a month or an hour")
    again: bool = Field(False, description="also run the work that is done, or may be")
    followers: bool = Field(True, description="whether the runs start their followers")


class NewBackfill(BackfillRange):
    """The plan to start."""

    plan_id: str = Field(max_length=100, description="that of the plan; the request is refused if it has changed")
    at_once: int = Field(
        0, ge=0, le=MOST_AT_ONCE, description="how many runs may be in progress; 0: one, or ten with `overlap: allow`"
    )


@fields_from(documents.JobBackfillPlan)
class JobBackfillPlan(ApiModel):
    """What a backfill of some days would do now."""

    runs: list[PlannedWork]
    left_out: list[LeftOutWork]


@fields_from(documents.PlannedTime)
class PlannedTime(ApiModel):
    """A time that has no successful run, and what a backfill would do for it."""


@fields_from(documents.BackfillPlan)
class BackfillPlan(ApiModel):
    """The missing times of a period, oldest first."""

    times: list[PlannedTime]


def plan_backfill(context: Context, request: Request) -> Reply:
    """Show which times a backfill would run or skip. Nothing is changed."""
    schedule_id = request.path["scheduleId"]
    period = request.body
    if plan := StoreBackfills.on(context.service).plan_backfill(schedule_id, period.start, period.end):
        return Reply(plan)
    raise Problem(NOT_FOUND, f"there is no schedule {schedule_id!r}")


_PROBLEMS = (NOT_FOUND, INVALID_BODY, INVALID_JOB, INVALID_SCHEDULE)
ROUTES = [
    plain_route(
        StoreBackfills.plan_job_backfill,
        ResponseSpec("The plan. Nothing was changed.", JobBackfillPlan),
        body=json_body(BackfillRange),
        problems=_PROBLEMS,
        ids=IDS,
        tag="jobs",
    ),
    plain_route(
        StoreBackfills.backfill_job,
        ResponseSpec("The repair that carries it out.", Repair),
        body=json_body(NewBackfill),
        problems=_PROBLEMS,
        ids=IDS,
        tag="jobs",
    ),
    route_for(
        StoreBackfills.plan_backfill,
        plan_backfill,
        {200: ResponseSpec("The plan.", BackfillPlan)},
        body=json_body(Backfill),
        problems=(NOT_FOUND, INVALID_BODY, INVALID_SCHEDULE),
        tag="schedules",
    ),
]

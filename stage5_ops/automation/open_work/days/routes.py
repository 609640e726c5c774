"""The table of days in the REST API."""

from datetime import date
from typing import Annotated

from pydantic import AfterValidator, BaseModel, ConfigDict, Field

from stage4_api.api.handling.answer_models import fields_from
from stage4_api.api.handling.operation_routes import plain_route
from stage4_api.api.handling.requests import IN_DIGITS
from stage4_api.api.handling.routes import ApiModel, ResponseSpec
from stage5_ops.automation.open_work.days import model
from stage5_ops.automation.open_work.days.operations import StoreDays

Date = Annotated[str, Field(pattern=model.DAY_PATTERN), AfterValidator(lambda day: date.fromisoformat(day).isoformat())]


class DayListing(BaseModel):
    """Which rows and days."""

    model_config = ConfigDict(extra="forbid", frozen=True, defer_build=True)

    job_id: str = Field(
        "", alias="job", pattern=r"^[A-Za-z0-9_.-]{0,200}$", description="only this job or schedule, and its followers"
    )
    until: Date = Field("", description="the last of the 14 days, like 2027-03-01; by default today")
    limit: Annotated[int, IN_DIGITS] = Field(50, ge=1, le=model.MOST_ROWS, description="the most rows to return")
    offset: Annotated[int, IN_DIGITS] = Field(0, ge=0, le=1_000_000, description="how many rows to skip")


@fields_from(model.Day)
class Day(ApiModel):
    """A day of a job, with the state of its most urgent work. `notDone` of its `count` times are open or unknown."""


@fields_from(model.ScheduleDays)
class ScheduleDays(ApiModel):
    """The days of one of several schedules, with the `params` that differ. The id `*` has the work that fits none."""

    days: list[Day]


@fields_from(model.JobDays)
class JobDays(ApiModel):
    """A job, or a schedule without one. `olderNotDone` counts its open and unknown work before the first day."""

    days: list[Day]
    schedules: list[ScheduleDays] | None = None


@fields_from(model.DayTable)
class DayTable(ApiModel):
    """Jobs whose days count. Those that need a person come first, each with its followers. `total` counts all rows."""

    jobs: list[JobDays]


ROUTES = [plain_route(StoreDays.day_table, ResponseSpec("The table.", DayTable), query=DayListing, tag="jobs")]

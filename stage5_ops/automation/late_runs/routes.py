"""Late runs in the REST API."""

from typing import Annotated, Literal

from pydantic import BaseModel, ConfigDict, Field

from common.domain.status import Status
from common.text.name_patterns import PATTERN
from stage4_api.api.handling.operation_routes import route_for
from stage4_api.api.handling.requests import IN_DIGITS
from stage4_api.api.handling.routes import ApiModel, Context, Reply, Request, ResponseSpec
from stage5_ops.automation.late_runs.model import Cause
from stage5_ops.automation.late_runs.operations import StoreLateRuns

MOST = 1000


class LateListing(BaseModel):
    """Which late runs."""

    model_config = ConfigDict(extra="forbid", frozen=True, defer_build=True)

    limit: Annotated[int, IN_DIGITS] = Field(100, ge=1, le=MOST, description="the most runs to return")
    ended: Literal["true", "false"] = Field("false", description="also those that have ended")
    job: str = Field("", pattern=f"^(?:{PATTERN.pattern})?$", description="only of this job; * stands for any text")


class LateRunShown(ApiModel):
    """A late task or workflow. The kind `schedule` stands for `count` times, up to `until`, that got no run."""

    kind: Literal["task", "workflow", "schedule"]
    id: str
    job: str | None
    project: str = "default"
    due_at: str
    late_at: str
    noticed_at: str
    open: bool
    """Whether it has not ended. Times without a run are open until their schedule starts a run, or is changed."""
    has_warnings: bool = False
    waits_for_approval: bool = False
    number: int | None = None
    status: Status | None
    finished_at: str | None
    count: int
    until: str | None
    cause: Cause | None
    """Why the last of the times got no run."""


class LateRuns(ApiModel):
    """Late runs. `open` counts those that have not ended, also beyond the limit."""

    runs: list[LateRunShown]
    open: int


def list_late_runs(context: Context, request: Request) -> Reply:
    """List late runs: first those that have not ended, and among them the one that became late last."""
    asked = request.query
    return Reply(StoreLateRuns.on(context.service).late_runs(asked.limit, asked.ended == "true", asked.job).document())


ROUTES = [
    route_for(
        StoreLateRuns.late_runs,
        list_late_runs,
        {200: ResponseSpec("The late runs.", LateRuns)},
        query=LateListing,
        tag="tasks",
    )
]

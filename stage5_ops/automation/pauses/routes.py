"""Pauses in the REST API."""

from pydantic import BaseModel, ConfigDict, Field

from stage4_api.api.handling.answer_models import fields_from
from stage4_api.api.handling.operation_routes import plain_route
from stage4_api.api.handling.problems import INVALID_BODY, INVALID_JOB
from stage4_api.api.handling.requests import ClientCondition, json_body
from stage4_api.api.handling.routes import ApiModel, ResponseSpec
from stage5_ops.automation.pause_records import documents
from stage5_ops.automation.pauses.operations import StorePauses

TAG = "jobs"


class PauseListing(BaseModel):
    """Which pauses."""

    model_config = ConfigDict(extra="forbid", frozen=True, defer_build=True)

    job: str = Field("", pattern=r"^[A-Za-z0-9_.-]{0,200}$", description="only those with this job or schedule")


class JobsToPause(ApiModel):
    """A new pause. Its times are ISO 8601 text with a zone."""

    model_config = ApiModel.model_config | {"extra": "forbid"}

    jobs: list[str] = Field(description="jobs, and schedules without a job")
    reason: str
    starts_at: str | None = Field(None, description="by default, now")
    ends_at: str | None = Field(None, description="by default, it lasts until it is resumed")


class JobsToResume(ApiModel):
    """The pause to end. Give one of the fields, or both."""

    model_config = JobsToPause.model_config

    jobs: list[str] = Field(default_factory=list, description="by default, all jobs of the pause")
    pause_id: ClientCondition = Field("", description="by default, the only active pause of the jobs")


@fields_from(documents.Pause)
class Pause(ApiModel):
    """A pause, with those of its jobs that the caller may see."""


class NewPause(Pause):
    """A new pause. The warnings name what it does not stop."""

    warnings: list[str]


@fields_from(documents.PauseList)
class PauseList(ApiModel):
    """The pauses that have not ended, and the ids of the schedules that are paused alone or by their definition."""

    pauses: list[Pause]


@fields_from(documents.Resumed)
class Resumed(ApiModel):
    """`pause` has the jobs that have left it, and is null if nothing has changed. `resumed` have no other pause."""

    pause: Pause | None


ROUTES = [
    plain_route(StorePauses.pauses, ResponseSpec("The pauses.", PauseList), query=PauseListing, tag=TAG),
    plain_route(
        StorePauses.pause_jobs,
        ResponseSpec("The pause.", NewPause),
        body=json_body(JobsToPause),
        problems=(INVALID_BODY, INVALID_JOB),
        tag=TAG,
    ),
    plain_route(
        StorePauses.resume_jobs,
        ResponseSpec("What was resumed, and what stays paused.", Resumed),
        body=json_body(JobsToResume),
        problems=(INVALID_BODY, INVALID_JOB),
        tag=TAG,
    ),
]

"""Problems in the REST API. Internal."""

from pydantic import ConfigDict, Field

from common.domain.status import Answer
from stage4_api.api.operation_routes import plain_route, route_for
from stage4_api.api.problems import INVALID_BODY, NOT_FOUND, Problem
from stage4_api.api.requests import json_body
from stage4_api.api.routes import ApiModel, Context, Reply, Request, ResponseSpec, retry_once
from stage5_ops.base.problems import LONGEST_SILENCE, why_not_silenced
from stage5_ops.system.problems.operations import StoreProblems


class ProblemShown(ApiModel):
    """A lasting condition that needs a person, with the work that it affects."""

    problem_id: str
    kind: str = Field(description="a section of `dts docs troubleshooting`; later versions may add kinds")
    subject: str = Field(description="like an agent or a schedule; empty for the whole system")
    summary: str
    advice: str
    since: str | None
    page: str | None = Field(description="a path in the console")
    runs: list[dict[str, str]] = Field(description="the oldest ones, each with a taskId or a workflowId")
    schedules: list[str]
    jobs: list[str]
    silenced_until: str | None
    project: str | None = Field(None, description="null for a problem of the server")


class SilenceShown(ApiModel):
    """A silence that has not ended. Its problem need not exist."""

    problem_id: str
    silenced_until: str


class ProblemsShown(ApiModel):
    """All problems, causes first."""

    problems: list[ProblemShown]
    checked_at: str | None
    has_receiver: bool = Field(description="whether the server or the project has a receiver for problems")
    silences: list[SilenceShown]
    without_receiver: list[str] = Field([], description="the caller's projects whose problems are sent to nobody")


class FailingJobShown(ApiModel):
    """A job or schedule whose newest result is a failure."""

    name: str
    kind: str = Field(description="`job` or `schedule`")
    run: str = Field(description="the run that has failed, like backup#7, or its id")
    finished_at: str


class FailingJobsShown(ApiModel):
    """The failing jobs and schedules, by name."""

    failing: list[FailingJobShown]


class Silence(ApiModel):
    """A time without messages about a problem."""

    model_config = ConfigDict(extra="forbid", strict=True)

    problem_id: str = Field(min_length=1, max_length=4096)
    seconds: int = Field(ge=0, le=LONGEST_SILENCE, description="counted from now; 0 ends the silence")


def silence_problem(context: Context, request: Request) -> Reply:
    """Send no messages about a problem for a time, also before it begins. It stays in the list."""
    asked, service = request.body, StoreProblems.on(context.service)
    if retry_once(lambda: service.silence_problem(asked.problem_id, asked.seconds, request.by)) is Answer.NOT_FOUND:
        raise Problem(NOT_FOUND, why_not_silenced(asked.problem_id))
    return Reply(asked.model_dump(by_alias=True))


ROUTES = [
    plain_route(
        StoreProblems.problems,
        ResponseSpec("The problems, causes first.", ProblemsShown),
        lambda found, _: found.document(),
        named="listProblems",
        about="List what needs a person now. If that can't be checked, a problem has the kind `check-failing`.",
    ),
    plain_route(
        StoreProblems.failing_jobs,
        ResponseSpec("The failing jobs and schedules.", FailingJobsShown),
        lambda found, _: {"failing": found},
        named="listFailingJobs",
    ),
    route_for(
        StoreProblems.silence_problem,
        silence_problem,
        {200: ResponseSpec("The silence has begun or ended.", Silence)},
        body=json_body(Silence),
        problems=(NOT_FOUND, INVALID_BODY),
    ),
]

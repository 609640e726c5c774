"""Problems in the REST API."""

from pydantic import ConfigDict, Field

from common.domain.status import Answer
from stage4_api.api.handling.answer_models import fields_from
from stage4_api.api.handling.operation_routes import plain_route, route_for
from stage4_api.api.handling.problems import INVALID_BODY, NOT_FOUND, Problem
from stage4_api.api.handling.requests import json_body
from stage4_api.api.handling.routes import ApiModel, Context, Reply, Request, ResponseSpec, retry_once
from stage5_ops.automation.notifications.failing.jobs import FailingDocument
from stage5_ops.base.problems import (
    LONGEST_SILENCE,
    ProblemDocument,
    ProblemListDocument,
    SilenceDocument,
    why_not_silenced,
)
from stage5_ops.system.problems.older_agents import OlderAgent
from stage5_ops.system.problems.operations import StoreProblems


@fields_from(ProblemDocument)
class ProblemShown(ApiModel):
    """A lasting condition that needs a person, with the work that it affects."""

    runs: list[dict[str, str]] = Field(description="the oldest ones, each with a taskId or a workflowId")


@fields_from(SilenceDocument)
class SilenceShown(ApiModel):
    """A silence that has not ended. Its problem need not exist."""


@fields_from(ProblemListDocument)
class ProblemsShown(ApiModel):
    """All problems, causes first."""

    problems: list[ProblemShown]
    silences: list[SilenceShown]


@fields_from(FailingDocument)
class FailingJobShown(ApiModel):
    """A job or schedule whose newest result is a failure."""


class FailingJobsShown(ApiModel):
    """The failing jobs and schedules, by name."""

    failing: list[FailingJobShown]


@fields_from(OlderAgent)
class OlderAgentShown(ApiModel):
    """A live agent whose release is older than the server's."""


class OlderAgentsShown(ApiModel):
    """The agents to upgrade, by name."""

    agents: list[OlderAgentShown]


class Silence(ApiModel):
    """A time without messages about a problem."""

    model_config = ConfigDict(extra="forbid", strict=True)

    problem_id: str = Field(min_length=1, max_length=4096)
    seconds: int = Field(ge=0, le=LONGEST_SILENCE, description="counted from now; 0 ends the silence")


def silence_problem(context: Context, request: Request) -> Reply:
    """Send no messages about a problem for a time, also before it begins. It stays in the list."""
    asked, service = request.body, StoreProblems.on(context.service)
    if retry_once(lambda: service.silence_problem(asked.problem_id, asked.seconds, request.actor)) is Answer.NOT_FOUND:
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
    plain_route(
        StoreProblems.older_agents,
        ResponseSpec("The agents to upgrade.", OlderAgentsShown),
        lambda found, _: {"agents": found},
        named="listOlderAgents",
    ),
    route_for(
        StoreProblems.silence_problem,
        silence_problem,
        {200: ResponseSpec("The silence has begun or ended.", Silence)},
        body=json_body(Silence),
        problems=(NOT_FOUND, INVALID_BODY),
    ),
]

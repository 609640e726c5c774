"""Join tokens and joined agents in the REST API."""

from typing import Literal

from pydantic import BaseModel, ConfigDict, Field

from common.domain.status import Answer
from stage4_api.api.handling.answer_models import fields_from
from stage4_api.api.handling.operation_routes import plain_route, route_for
from stage4_api.api.handling.problems import INVALID_BODY, LABELS_REFUSED, NOT_FOUND, TOKEN_REFUSED, Problem
from stage4_api.api.handling.requests import json_body
from stage4_api.api.handling.routes import ApiModel, Context, Reply, Request, ResponseSpec, retry_once
from stage5_ops.agents.enrollment.documents import EnrolledAgent, IssuedJoinToken, ListedJoinToken, RevokedAgent
from stage5_ops.agents.enrollment.join import JOIN
from stage5_ops.agents.enrollment.models import AGENT_ID, LabelChange, NewJoinToken
from stage5_ops.agents.enrollment.operations import Enrollment, LabelsRefused, TooManyTokens, issue, relabel
from stage5_ops.agents.enrollment.token_format import ID_LENGTH


@fields_from(ListedJoinToken)
class JoinTokenFields(ApiModel):
    """A join token, without its secret. `used` says how many agents have joined with it."""

    state: Literal["valid", "used", "expired", "revoked"]


@fields_from(IssuedJoinToken)
class CreatedJoinToken(JoinTokenFields):
    """A new join token. `token` can't be shown again. `url` is the address that `dts server` prints, or null."""


class JoinTokenList(ApiModel):
    """All join tokens, oldest first."""

    join_tokens: list[JoinTokenFields]


class RevokedJoinToken(ApiModel):
    """The join token that is revoked."""

    token_id: str


@fields_from(EnrolledAgent)
class JoinedAgent(ApiModel):
    """An agent that has joined. `local` is true for the agent of a `dts server`."""


class JoinedAgentList(ApiModel):
    """All joined agents, sorted by name."""

    joined_agents: list[JoinedAgent]


class RevocationOptions(BaseModel):
    """Parameters for revoking an agent."""

    model_config = ConfigDict(extra="forbid", frozen=True, defer_build=True)

    dry_run: bool = Field(default=False, alias="dryRun", description="only report what would become of its tasks")


class AgentLabels(ApiModel):
    """All labels of an agent."""

    agent: str
    labels: dict[str, str]


def label_agent(context: Context, request: Request) -> Reply:
    """Set and remove labels of a joined agent, also while it runs. Its other labels stay."""
    agent = request.path["agent"]
    try:
        labels = relabel(context.service, agent, request.body, request.actor)
    except LabelsRefused as error:
        raise Problem(LABELS_REFUSED, str(error)) from None
    if labels is None:
        raise Problem(NOT_FOUND, f"there is no joined agent {agent!r}")
    return Reply({"agent": agent, "labels": labels})


def revoke_agent(context: Context, request: Request) -> Reply:
    """Revoke a joined agent. Its requests are refused at once, and it kills its tasks."""
    agent, enrollment = request.path["agent"], Enrollment.on(context.service)
    if request.query.dry_run:
        result = enrollment.preview_revoke_agent(agent)
    else:
        result = retry_once(lambda: enrollment.revoke_agent(agent, request.actor))
    if result["answer"] == Answer.NOT_FOUND:
        raise Problem(NOT_FOUND, f"there is no joined agent {agent!r}")
    return Reply(result["revoked"])


def create_join_token(context: Context, request: Request) -> Reply:
    """Create a token with which a machine joins as an agent or a server. Only this answer contains its secret."""
    try:
        created = issue(context.service, request.body, request.actor)
    except TooManyTokens as error:
        raise Problem(TOKEN_REFUSED, str(error)) from None
    return Reply(created, 201, {"Cache-Control": "no-store"})


ROUTES = [
    plain_route(
        Enrollment.list_join_tokens,
        ResponseSpec("The join tokens.", JoinTokenList),
        lambda found, _: {"joinTokens": found},
        tag="agents",
    ),
    route_for(
        Enrollment.create_join_token,
        create_join_token,
        {201: ResponseSpec("The join token, with its secret.", CreatedJoinToken)},
        body=json_body(NewJoinToken, 65_536, optional=True),
        problems=(INVALID_BODY, TOKEN_REFUSED),
        refuses_key=True,
        tag="agents",
    ),
    plain_route(
        Enrollment.revoke_join_token,
        ResponseSpec("It is revoked.", RevokedJoinToken),
        lambda _, token_id: {"tokenId": token_id},
        problems=(NOT_FOUND,),
        ids={"tokenId": (f"^[0-9a-f]{{{ID_LENGTH}}}$", "join token")},
        tag="agents",
    ),
    plain_route(
        Enrollment.list_joined_agents,
        ResponseSpec("The joined agents.", JoinedAgentList),
        lambda found, _: {"joinedAgents": found},
        tag="agents",
    ),
    route_for(
        Enrollment.revoke_agent,
        revoke_agent,
        {200: ResponseSpec("It is revoked, or it was a dry run.", RevokedAgent)},
        query=RevocationOptions,
        problems=(NOT_FOUND,),
        ids={"agent": (AGENT_ID, "joined agent")},
    ),
    route_for(
        Enrollment.label_agent,
        label_agent,
        {200: ResponseSpec("Its labels now.", AgentLabels)},
        body=json_body(LabelChange, 65_536),
        problems=(INVALID_BODY, LABELS_REFUSED, NOT_FOUND),
        ids={"agent": (AGENT_ID, "joined agent")},
    ),
]
UNLISTED_ROUTES = [JOIN]

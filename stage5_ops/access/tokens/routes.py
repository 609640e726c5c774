"""Tokens in the REST API: create, list and revoke them."""

from typing import Annotated, Literal

from pydantic import Field

from common.domain.errors import NeedsAdmin, NeedsProject, Rejected
from common.features.stage5.teams.projects import PROJECT_ID
from common.process.tokens import NAME, jobs_of_role
from stage4_api.api.handling.answer_models import fields_from
from stage4_api.api.handling.operation_routes import plain_route, route_for
from stage4_api.api.handling.problems import INVALID_BODY, NOT_FOUND, OPEN_API, TOKEN_REFUSED, Problem
from stage4_api.api.handling.requests import json_body
from stage4_api.api.handling.routes import ApiModel, Context, Reply, Request, ResponseSpec
from stage5_ops.access.tokens.documents import NewLink, PublicLink, PublicToken
from stage5_ops.access.tokens.operations import StoreTokens, issue, issue_link, revoke
from stage5_ops.access.tokens.places import STORED_NAME
from stage5_ops.access.tokens.store import MAX_DAYS

_NAME = f"^{STORED_NAME.pattern}$"
_STAGE_4 = "this API of stage 4 requires no token, so a new one would not protect it. Use `dts server`, or --file"


class NewToken(ApiModel):
    """A token to create."""

    name: str = Field(pattern=f"^{NAME.pattern}$", description="who uses it; shown in the audit log")
    role: Literal["viewer", "operator", "admin", "runner"]
    jobs: list[str] | None = Field(None, description="for a runner: the ids of its jobs, with * for any text")
    days: int | None = Field(None, ge=1, le=MAX_DAYS, description="days until it expires; by default never")
    projects: list[Annotated[str, Field(pattern=f"^{PROJECT_ID.pattern}$")]] | None = Field(
        None, min_length=1, max_length=100, description="where it has its role; by default the caller's only project"
    )
    all_projects: bool = Field(
        False, description="gives the role on the whole server; once a project exists, this or `projects` is needed"
    )


@fields_from(PublicToken, without=["lastUsedAt", "expired", "links", "token"])
class TokenFields(ApiModel):
    """A token, without its secret."""


class CreatedToken(TokenFields):
    """A new token. `token` is its secret, which can't be shown again."""

    token: str


@fields_from(PublicLink)
class ListedLink(ApiModel):
    """An unused login link. With `usedAt`, it is the session that a link has started."""


class ListedToken(TokenFields):
    """A token in the store. `lastUsedAt` can be a minute behind."""

    last_used_at: str | None
    expired: bool
    links: list[ListedLink] = Field(default_factory=list)


class TokenList(ApiModel):
    """All tokens in the store, sorted by name."""

    tokens: list[ListedToken]


class RevokedToken(ApiModel):
    """The token that was revoked."""

    name: str


@fields_from(NewLink)
class LoginLink(ApiModel):
    """A link that logs one browser in with the token `name`. It can't be shown again."""


def create_token(context: Context, request: Request) -> Reply:
    """Create a token. Only this answer contains its secret; if the answer is lost, revoke it and create it again."""
    if not request.token:
        raise Problem(OPEN_API, _STAGE_4)
    wanted: NewToken = request.body
    try:
        jobs = jobs_of_role(wanted.role, wanted.jobs or ())
    except ValueError as error:
        raise Problem(INVALID_BODY, f"jobs: {error}") from None
    try:
        created = issue(
            context.service,
            wanted.name,
            wanted.role,
            wanted.days,
            request.actor,
            jobs=jobs,
            projects=wanted.projects or (),
            all_projects=wanted.all_projects,
        )
    except NeedsAdmin:
        raise
    except NeedsProject as error:
        raise Problem(INVALID_BODY, str(error)) from None
    except Rejected as error:
        raise Problem(TOKEN_REFUSED, str(error)) from None
    return Reply(created, 201, {"Cache-Control": "no-store"})


def revoke_token(context: Context, request: Request) -> Reply:
    """Revoke a token. All APIs refuse it within a second. Its sessions end, as do the links that it created."""
    name = request.path["name"]
    if not revoke(context.service, name, request.actor):
        raise Problem(NOT_FOUND, f"the store has no token named {name!r}; for one in a token file, use --file")
    return Reply({"name": name})


def create_login_link(context: Context, request: Request) -> Reply:
    """Create a link that works once, and logs a browser in for 30 days. It replaces the token's earlier link."""
    name = request.path["name"]
    if not request.token:
        raise Problem(OPEN_API, _STAGE_4)
    if not (link := issue_link(context.service, name, request.actor)):
        raise Problem(NOT_FOUND, f"the store has no valid token named {name!r}; create one with `dts token add`")
    return Reply(link, 201, {"Cache-Control": "no-store"})


ROUTES = [
    plain_route(
        StoreTokens.list_tokens,
        ResponseSpec("The tokens.", TokenList),
        lambda found, _: {"tokens": found},
        tag="tokens",
    ),
    route_for(
        StoreTokens.create_token,
        create_token,
        {201: ResponseSpec("The token, with its secret.", CreatedToken)},
        body=json_body(NewToken),
        problems=(INVALID_BODY, TOKEN_REFUSED, OPEN_API),
        refuses_key=True,
        tag="tokens",
    ),
    route_for(
        StoreTokens.revoke_token,
        revoke_token,
        {200: ResponseSpec("It is revoked.", RevokedToken)},
        problems=(NOT_FOUND,),
        ids={"name": (_NAME, "token")},
        tag="tokens",
    ),
    route_for(
        StoreTokens.create_login_link,
        create_login_link,
        {201: ResponseSpec("The link.", LoginLink)},
        problems=(NOT_FOUND, OPEN_API),
        refuses_key=True,
        ids={"name": (_NAME, "token")},
        tag="tokens",
    ),
]

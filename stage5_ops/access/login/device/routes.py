"""The device flow in the REST API. Its routes need no token."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Literal

import flask
from pydantic import Field

from common.domain.errors import DtsError
from stage4_api.api.handling.problems import (
    INVALID_BODY,
    LOGIN_REFUSED,
    NOT_FOUND,
    RATE_LIMITED,
    UNAVAILABLE,
    UNKNOWN_GROUP,
    Problem,
)
from stage4_api.api.handling.requests import json_body
from stage4_api.api.handling.routes import ApiModel, Context, Reply, Request, ResponseSpec, Route
from stage4_api.api.security.access import RateLimiter
from stage5_ops.access.login.access import current_login
from stage5_ops.access.login.device import flow
from stage5_ops.access.login.documents import RoleIn
from stage5_ops.access.login.errors import ProviderRefused, ProviderUnavailable, problem_of

if TYPE_CHECKING:
    from stage5_ops.access.login.service import LoginService

PATH = "/api/v1/login/device"
RATE = 20
"""Requests per second of one address. Anybody can send them, and each causes one to the provider."""
_SECRET = {"Cache-Control": "no-store"}
_INSTEAD = "log in with a token"
_WRONG_CLIENT = (
    "Ask an admin to allow the device flow for the client at the provider, and to check its secret; some providers "
    f"need deviceClientId in the login file (`dts docs login`). Or {_INSTEAD}"
)
_EXPLAINED = {
    "access_denied": "the login was declined in the browser. To try again, run `dts login --sso URL`",
    "expired_token": "the code expired before it was confirmed. For a new one, run `dts login --sso URL`",
    "invalid_grant": "the code is unknown, has expired or was used. For a new one, run `dts login --sso URL`",
}


class DeviceLoginOffer(ApiModel):
    """Whether this API has a provider for logins."""

    offered: bool


class DeviceCode(ApiModel):
    """A login that waits for a person."""

    device_code: str = Field(description="the secret with which to ask for the token; show it to nobody")
    user_code: str = Field(description="the code that the person enters or compares")
    url: str = Field(description="the provider's page, which the person opens in any browser")
    expires_in: int = Field(description="for how many seconds the code is valid")
    interval: int = Field(description="how many seconds to wait before each request for the token")


class DevicePoll(ApiModel):
    """The login to ask about."""

    device_code: str = Field(pattern=r"^[A-Za-z0-9_-]{64}\.[ -~]+$", max_length=4096)


class DeviceWaiting(ApiModel):
    """The person has not confirmed the code yet. After `slow_down`, wait 5 s longer each time."""

    status: Literal["authorization_pending", "slow_down"]


class DeviceSession(ApiModel):
    """A new session. `token` is its bearer token, which can't be shown again."""

    token: str
    person: str
    role: str
    jobs: list[str] | None
    expires_at: str
    roles: list[RoleIn] | None = None


def offers_device_login(context: Context, request: Request) -> Reply:  # noqa: ARG001
    """Tell whether people can log in with a provider. It does not contact the provider."""
    return Reply({"offered": current_login() is not None})


def begin_device_login(context: Context, request: Request) -> Reply:  # noqa: ARG001
    """Begin a login by the device flow. Show `url` and `userCode` to the person, then ask for the token."""
    with _using_provider(context) as login:
        if not flow.is_supported(login.provider):
            raise Problem(LOGIN_REFUSED, f"the provider has no device flow. Use the console, or {_INSTEAD}")
        return Reply(flow.begin(login.provider), 201, _SECRET)


def poll_device_login(context: Context, request: Request) -> Reply:
    """Ask for the token of a login that has begun. Repeat it every `interval` seconds while the status is 202."""
    with _using_provider(context) as login:
        answer = flow.poll(login.provider, request.body.device_code)
        if isinstance(answer, str):
            return Reply({"status": answer}, 202)
        found = login.start_session(answer, via="cli")
    shown = {
        name: found.session.get(name)
        for name in ("person", "role", "jobs", "roles", "expiresAt")
        if name in found.session
    }
    return Reply({"token": found.secret, **shown}, 201, _SECRET)


@contextmanager
def _using_provider(context: Context) -> Iterator[LoginService]:
    """Yield the service, and turn the errors of the block into problems that say what to do."""
    login = current_login()
    if login is None:
        raise Problem(NOT_FOUND, f"this server has no provider for logins (DTS_OIDC_CONFIG); {_INSTEAD}")
    rates = flask.current_app.extensions.setdefault(PATH, RateLimiter(RATE, context.clock))
    rates.count_request(flask.request.remote_addr or "")
    try:
        yield login
    except ProviderRefused as error:
        login.audited(error)
        raise Problem(
            LOGIN_REFUSED, _EXPLAINED.get(error.code) or f"{str(error).rstrip('.')}. {_WRONG_CLIENT}"
        ) from None
    except ProviderUnavailable as error:
        login.log_failure(error)
        raise Problem(UNAVAILABLE, f"{error}. Try again later, or {_INSTEAD}: tokens still work") from None
    except DtsError as error:
        raise problem_of(error) from None


_PROBLEMS = (NOT_FOUND, LOGIN_REFUSED, RATE_LIMITED, UNAVAILABLE)
DEVICE_ROUTES = [
    Route(
        method="GET",
        path=PATH,
        role=None,
        handler=offers_device_login,
        answers={200: ResponseSpec("The answer.", DeviceLoginOffer)},
        tag="login",
    ),
    Route(
        method="POST",
        path=PATH,
        role=None,
        handler=begin_device_login,
        answers={201: ResponseSpec("The login has begun.", DeviceCode)},
        problems=_PROBLEMS,
        tag="login",
    ),
    Route(
        method="POST",
        path=f"{PATH}/token",
        role=None,
        handler=poll_device_login,
        answers={
            201: ResponseSpec("The person has logged in.", DeviceSession),
            202: ResponseSpec("Ask again.", DeviceWaiting),
        },
        body=json_body(DevicePoll, 16_384),
        problems=(*_PROBLEMS, UNKNOWN_GROUP, INVALID_BODY),
        tag="login",
    ),
]

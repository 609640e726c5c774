"""`POST /agent/v1/join`: an agent exchanges a join token for a name. See stage5_ops/agents/gateway/README.md."""

from pydantic import ConfigDict, Field

from common.domain.errors import BadSetting
from common.features.operations.declarations import retry_once
from stage4_api.api.handling.problems import JOIN_REFUSED, NAME_TAKEN, TOO_MANY_AGENTS, Problem, ProblemType
from stage4_api.api.handling.requests import json_body
from stage4_api.api.handling.routes import ApiModel, Context, Reply, Request, Route
from stage5_ops.agents.enrollment.models import AGENT_ID
from stage5_ops.agents.enrollment.operations import Enrollment
from stage5_ops.agents.enrollment.token_format import JoinToken
from stage5_ops.base.agent_api.capacity import MOST_AGENTS
from stage5_ops.base.current_api import current_api

_NEW = "create a new one with `dts agent token`"
_REUSE = "`dts agent token --reuse {agent}`"
TOKEN_REFUSALS = {
    "UNKNOWN": "this server does not know the join token: it is for another server, or expired long ago",
    "REVOKED": "the join token was revoked",
    "USED": "the join token was used already",
    "EXPIRED": "the join token has expired",
}
_REFUSALS: dict[str, tuple[ProblemType, str]] = {
    **{answer: (JOIN_REFUSED, f"{reason}; {_NEW}") for answer, reason in TOKEN_REFUSALS.items()},
    "RESERVED": (JOIN_REFUSED, "the join token is for another name than {agent}; use the --id that came with it"),
    "CREDENTIAL_REVOKED": (
        JOIN_REFUSED,
        "this machine's credential was revoked; join with an empty data directory, and a token from " + _REUSE,
    ),
    "OTHER_NAME": (NAME_TAKEN, "this machine has joined as {own}; use --id {own}, or another --data directory"),
    "OTHER_PROJECT": (
        JOIN_REFUSED,
        "this machine has joined another project; an admin of the server can move it with `dts agent give`",
    ),
    "FOREIGN": (NAME_TAKEN, "the name {agent} is in use; choose another --id"),
    "TAKEN": (
        NAME_TAKEN,
        "an agent named {agent} has joined already; choose another --id. To replace it, run "
        "`dts agent revoke {agent}`, then " + _REUSE,
    ),
    "TAKEN_DIRECT": (
        NAME_TAKEN,
        "{agent} is the name of a direct agent; choose another --id. To replace it, stop it, and use " + _REUSE,
    ),
    "TAKEN_REVOKED": (NAME_TAKEN, "{agent} is the name of a revoked agent; choose another --id, or use " + _REUSE),
    "HAS_SECRET": (NAME_TAKEN, "a secret is limited to the name {agent}; choose another --id, or use " + _REUSE),
    "RUNNING": (
        NAME_TAKEN,
        (
            "the token has other labels than the agent {agent}, which is running. Change them with `dts agent label`, "
            "or stop the agent and repeat this command. If it was killed, wait until its lease has ended"
        ),
    ),
    "BUSY": (
        NAME_TAKEN,
        (
            "the last agent named {agent} still has a lease or tasks; try again when they have ended. "
            "If its machine is off, `dts agent lost {agent}` releases its tasks"
        ),
    ),
    "FULL": (
        TOO_MANY_AGENTS,
        (
            f"the limit of {MOST_AGENTS:,} connected agents for each server or task-api is reached. Stop agents that "
            "you don't need, and join again a minute later. Or add a server (`dts docs deployment`), and join at its "
            "address. The token was not used"
        ),
    ),
}
"""The problem for each refusal of join.lua."""


class Join(ApiModel):
    """What an agent sends. Fields of later versions are ignored."""

    model_config = ConfigDict(extra="ignore")

    token: str = Field(max_length=200, repr=False)
    agent: str = Field(pattern=AGENT_ID)
    credential_hash: str = Field(pattern="^[0-9a-f]{64}$")


def join(context: Context, request: Request) -> Reply:
    """Enroll an agent. With the same credential hash it can be repeated, even after the token has expired."""
    body: Join = request.body
    try:
        digest = JoinToken.parse(body.token).digest
    except BadSetting as error:
        raise audited_refusal(JOIN_REFUSED, str(error)) from None
    service = Enrollment.on(context.service)
    # Anybody can call this, so it must not start more calls to task-managers than other requests can.
    with context.hold_worker_slot():
        result = retry_once(lambda: service.join_agent(body.agent, digest, body.credential_hash, request.actor))
    if refusal := _REFUSALS.get(result["answer"]):
        raise audited_refusal(refusal[0], refusal[1].format(agent=body.agent, own=result.get("agent")))
    return Reply({"agent": result["agent"], "labels": result["labels"]}, headers={"Cache-Control": "no-store"})


def audited_refusal(kind: ProblemType, detail: str) -> Problem:
    """The API's log of refusals counts equal ones, so they can't fill the store."""
    current_api().refusals.note(kind.code)
    return Problem(kind, detail)


JOIN = Route(
    method="POST",
    path="/agent/v1/join",
    role=None,
    handler=join,
    answers={},
    body=json_body(Join, 4096),
)

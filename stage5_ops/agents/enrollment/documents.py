"""The JSON objects that the operations of enrollment return."""

from typing import Annotated, Literal, NotRequired, TypedDict

from common.features.stage5.teams.projects import DEFAULT_PROJECT
from dts_client.json_types import ApiField


class ListedJoinToken(TypedDict):
    """A join token, without its secret."""

    tokenId: str
    state: str
    labels: dict[str, str]
    reuse: str | None
    uses: int
    used: int
    expiresAt: str
    createdAt: str
    createdBy: str
    server: NotRequired[Annotated[bool, ApiField(default=False)]]
    project: NotRequired[Annotated[str, ApiField(default=DEFAULT_PROJECT)]]


class IssuedJoinToken(ListedJoinToken):
    """A new join token with its text, and the server's address."""

    token: str
    url: str | None


class JoinTokenCreation(TypedDict):
    """The Answer of the store, the token if it exists now, and what JoinTokens.server returns."""

    answer: str
    token: ListedJoinToken | None
    server: dict[str, str]


class JoinResult(TypedDict):
    """The answer of join.lua and, if the credential has joined, its identity."""

    answer: str
    agent: NotRequired[str]
    labels: NotRequired[dict[str, str]]
    tokenId: NotRequired[str]


class EnrolledAgent(TypedDict):
    """An agent that has joined. `local` is true for the agent of a `dts server`."""

    agent: str
    labels: dict[str, str]
    joinedAt: str
    revokedAt: str | None
    local: bool
    project: NotRequired[Annotated[str, ApiField(default=DEFAULT_PROJECT)]]


class AffectedTask(TypedDict):
    """A task of an agent that is revoked."""

    taskId: str
    name: str
    outcome: Literal["moves", "restarts", "fails", "cancelled", "stranded"]
    """A task that `moves` has not started. One that `restarts` is killed, and runs again on another agent.

    One that is `stranded` has not started, and no other agent may run it.
    """
    waitUntil: str | None
    """With `onAgentLost: wait`: until when it stays RUNNING, unless the agent confirms that it has ended."""


class RevokedAgent(TypedDict):
    """The agent that is revoked or, in a dry run, would be revoked."""

    agent: str
    local: NotRequired[bool]
    """True for the agent of a `dts server`."""
    tasks: NotRequired[list[AffectedTask]]
    guestTasks: NotRequired[int]
    """How many tasks of other projects it has too."""
    moreStrandedTasks: NotRequired[int]
    """How many more waiting tasks only this agent may run. `tasks` has the first 20."""


class RevocationResult(TypedDict):
    """The answer of revoke_agent.lua, and the consequences."""

    answer: str
    revoked: RevokedAgent


class LabelResult(TypedDict):
    """All labels of the agent; None if the change was refused. `answer` is that of label_agent.lua, or a message."""

    answer: str
    labels: dict[str, str] | None

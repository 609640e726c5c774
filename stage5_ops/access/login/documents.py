"""The JSON objects that the operations on sessions return, and the REST API sends."""

from typing import NotRequired, TypedDict


class RoleIn(TypedDict):
    """A role in a project. If `project` is null, it holds on the whole server."""

    role: str
    project: str | None
    jobs: list[str] | None


class RoleFields(TypedDict):
    """What a person or a token may do."""

    role: str
    jobs: list[str] | None
    """The job patterns of a runner; null for other roles."""
    roles: NotRequired[list[RoleIn]]
    """All roles, if one holds only in a project. `role` is then the highest of them."""


class Session(RoleFields):
    """The session of a person who has logged in with the provider. It has no secret."""

    sessionId: str
    person: str
    """The name in the audit log. The part after ~ identifies the person."""
    subject: str
    """The provider's id of the person."""
    groups: list[str]
    """The person's groups that had a role at the login."""
    via: str
    """Where the person logged in: `console` or `cli`."""
    address: str | None
    createdAt: str
    expiresAt: str


class SessionList(TypedDict):
    """Sessions, newest first."""

    sessions: list[Session]
    more: bool
    """Whether there are more than the 1,000 that are listed. Then ask for those of one person."""


class EndedSessions(TypedDict):
    """The ids of the sessions that were ended. `person` is null if there were none."""

    person: str | None
    ended: list[str]


class StoredSession(Session):
    """A session with the hash of its secret."""

    digest: str


class SessionStart(TypedDict):
    """The Answer of start_session.lua. After CONFLICT, `session` is empty."""

    answer: str
    session: Session

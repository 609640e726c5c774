"""The JSON objects that the operations on tokens return."""

from typing import Annotated, NotRequired, TypedDict

from dts_client.json_types import ApiField


class TokenRecord(TypedDict):
    """A token as it is stored, with the hash of its secret. Texts that it lacks are empty."""

    name: str
    role: str
    digest: str
    until: str
    createdAt: str
    createdBy: str
    jobs: list[str]
    projects: list[str]
    """Where it has its role, if that begins with store.IN_PROJECTS. Removed projects are left out."""


class PublicLink(TypedDict):
    """An unused login link, or the session of a used one."""

    createdBy: str | None
    usedAt: str | None
    expiresAt: str


class PublicToken(TypedDict):
    """A token for users. A list has `lastUsedAt`, `expired` and `links`. A new one has its secret as `token`."""

    name: str
    role: str | None
    jobs: Annotated[list[str] | None, ApiField(default=None)]
    """The job patterns of a runner; null for other roles."""
    projects: Annotated[list[str] | None, ApiField(default=None)]
    """Where it has its role; null for the whole server."""
    until: str | None
    """Its last day, in UTC; null if it never expires."""
    createdAt: str | None
    createdBy: str | None
    lastUsedAt: NotRequired[str | None]
    expired: NotRequired[bool]
    links: NotRequired[list[PublicLink]]
    token: NotRequired[str]


class WantedRights(TypedDict):
    """What a new token may do, and where."""

    role: str
    jobs: list[str]
    projects: list[str]
    allProjects: NotRequired[bool]


class TokenCreation(TypedDict):
    """The Answer of the store, and the token if it exists now."""

    answer: str
    token: PublicToken | None
    projects: NotRequired[list[str]]


class LinkCreation(TypedDict):
    """The Answer of the store, and when the login link expires; '' if there is no valid token."""

    answer: str
    expiresAt: str


class NewLink(TypedDict):
    """A login link for the token `name`. `path` contains its secret."""

    name: str
    path: Annotated[str, ApiField(description="append it to the address of the console; the part after # is secret")]
    expiresAt: Annotated[str, ApiField(description="until when it can be used")]


class DeviceLogin(TypedDict):
    """The fields of the Session that has made a link for a second device. Without a signature, they are no cookie."""

    id: str
    until: float
    name: str
    proof: str
    stored: bool


class DeviceLinkUse(TypedDict):
    """`login` is None if the answer is NOT_FOUND."""

    answer: str
    login: DeviceLogin | None

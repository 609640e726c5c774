"""The JSON objects that the operations on secrets return, and the REST API sends."""

from collections.abc import Mapping
from typing import Any, Literal, NotRequired, TypedDict


class SecretFields(TypedDict):
    """A secret, without its value."""

    name: str
    project: NotRequired[str]
    """Missing for the project default."""
    version: int
    """Rises with each new value."""
    jobs: list[str]
    anyTask: bool
    labels: dict[str, str]
    updatedAt: str
    updatedBy: str


class SecretWarning(TypedDict):
    """A probable mistake in a change that was stored."""

    kind: str
    """blanks, final-newline, no-final-newline, crlf or one-line-key for the value; otherwise lost or foreign-jobs."""
    message: str


class StoredSecret(SecretFields):
    """A secret that was created or changed."""

    created: bool
    masked: bool | None
    """True for a new value, because one that can't be masked is refused; null if the value was not changed."""
    projects: NotRequired[list[str]]
    """Its project, if the `notify` of that project names it."""
    warnings: NotRequired[list[SecretWarning]]


class ListedSecret(SecretFields):
    """A secret in the list."""

    lastUsedAt: str | None
    keyMissingOn: list[str]
    """The task-managers that can't decrypt it."""


class SecretList(TypedDict):
    """All secrets, sorted by name."""

    secrets: list[ListedSecret]


class Dependents(TypedDict):
    """What needs a secret."""

    jobs: list[str]
    schedules: list[str]
    """Those that name it, or run a job that needs it."""
    workflows: NotRequired[list[str]]
    """The other jobs that run one of the `jobs` as a step."""
    projects: NotRequired[list[str]]
    """Its project, if the `notify` of that project names it."""
    waitingTasks: NotRequired[list[str]]
    """Up to 20 tasks that would fail when they start."""
    waitingTaskCount: NotRequired[int]


class RemovedSecret(Dependents):
    """The secret that was removed or, in a dry run, would be removed, and what still needs it."""

    name: str


class SecretUsers(TypedDict):
    """The jobs, schedules and projects that name a secret."""

    name: str
    project: str
    anyTask: bool
    jobs: list[str]
    refusedJobs: list[str]
    """Those of the jobs that may not use it."""
    schedules: list[str]
    projects: list[str]


class RotationState(TypedDict):
    """How far a rotation is. While it is `waiting`, the task-managers in `lack` need the key file of one in `have`."""

    state: Literal["waiting", "encrypting", "done"]
    key: str
    """The id of the new key."""
    have: list[str]
    lack: list[str]
    """After `waiting`: the servers of a cluster that are away, and fetch the key when they return."""
    unreadable: list[str]
    """Secrets that can't be decrypted, and have to be set again."""


class SecretRemoval(RemovedSecret):
    """The result of `remove_secret`. The API answers with a problem if it was not `removed`."""

    removed: bool


def named_dependents(dependents: Mapping[str, Any]) -> dict[str, str]:
    """Return the ids in Dependents as one text for each kind that has any."""
    kinds = ("jobs", "workflows", "schedules", "projects")
    named = {kind: ", ".join(dependents[kind]) for kind in kinds if dependents.get(kind)}
    if waiting := dependents.get("waitingTasks"):
        others = dependents["waitingTaskCount"] - len(waiting)
        named["waiting tasks"] = ", ".join(waiting) + (f" and {others:,} more" if others else "")
    return named

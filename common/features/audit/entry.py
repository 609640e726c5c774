"""Entries of the audit log: who changed what, and who was refused."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Annotated, TypedDict

from dts_client.json_types import ApiField
from dts_client.query import AuditQuery

__all__ = ["REFUSED", "AuditEntry", "AuditQuery"]

REFUSED = "refused"
"""The verb of requests that the API refused because of their token or rate. All others are changes."""
NO_FOLLOWERS = "no-followers"
"""Stage 5: the option of a run, a retry or a repair that leaves out the jobs that follow it."""
AGAIN = "again"
"""Stage 5: the option of a backfill that also runs the days that are done."""


class Detail(StrEnum):
    """The names in the `details` of an entry."""

    ROLE = "role"
    JOBS = "jobs"
    PROJECTS = "projects"
    ALL_PROJECTS = "allProjects"
    VALID_DAYS = "validDays"
    LABELS = "labels"
    REMOVED_LABELS = "removedLabels"
    USES = "uses"
    FOR_SERVER = "forServer"
    NEW_VALUE = "newValue"
    ANY_TASK = "anyTask"
    SECONDS = "seconds"
    FROM = "from"
    UNTIL = "until"
    DAYS = "days"
    PARAMS = "params"
    STEPS = "steps"
    AGENT = "agent"
    SETTINGS = "settings"


DetailValue = str | float | bool


@dataclass(frozen=True, slots=True)
class AuditEntry:
    """A change, or a refused request. It has no content of tasks and no secrets."""

    verb: str
    ids: Sequence[str] = ()
    """What was changed: tasks, or a workflow, schedule or agent."""
    by: str = ""
    """The id of the task-api and the name of the token, like api-1/ci-runner; for commands like cli/alice."""
    address: str = ""
    request_id: str = ""
    at: str = ""
    """When it happened, if it could only be stored later."""
    problem: str = ""
    """Why a request was refused, like FORBIDDEN."""
    tried: str = ""
    """What was refused: method and path."""
    count: int = 1
    """How many equal refusals this entry represents."""
    projects: tuple[str, ...] = ()
    """Stage 5: the projects whose admins may read it. Where it can, the store takes them from what was changed."""
    reason: str = field(default="", kw_only=True)
    """Why the caller made the change, if the operation asks for that."""
    options: Sequence[str] = field(default=(), kw_only=True)
    """The caller's choices that the verb does not show, like NO_FOLLOWERS."""
    details: Mapping[str, DetailValue] = field(default_factory=dict, kw_only=True, hash=False)
    """What the caller has asked for, like the role of a new token. Each name is a Detail."""


class AuditDocument(TypedDict):
    """An entry as the operations return it."""

    entryId: str
    at: str
    verb: str
    """What was done, like task.cancel; `refused` if the token or its rate did not allow the request."""
    ids: list[str]
    """The tasks, workflow, schedule or agent that were changed."""
    user: str | None
    """The name of the token or, for commands that write to the store, the user of the operating system."""
    via: str
    """The id of the task-api, or `cli` for such a command."""
    address: str | None
    requestId: str | None
    problem: str | None
    """The code of the problem with which a request was refused."""
    tried: str | None
    """The method and path of a refused request."""
    count: int
    """How many equal refusals the entry stands for."""
    project: Annotated[str | None, ApiField(default=None)]
    """The project of what was changed; null for the project default and for the server."""
    reason: Annotated[str | None, ApiField(default=None)]
    """What the user wrote: the reason of a pause or a repeat, the note of a closing, or the comment of an approval."""
    options: Annotated[list[str], ApiField(default=[])]
    """Has `no-followers` if work was started without the jobs that follow it, and `again` for a recompute."""
    details: Annotated[dict[str, str | float | bool], ApiField(default={})]
    """What the user has asked for, like the `role` of a new token. Later versions may add names."""

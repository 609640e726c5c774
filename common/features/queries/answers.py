"""The JSON that the operations on tasks return."""

from typing import Annotated, Any, NotRequired, TypedDict, final

from common.features.stage5.jobs.answers import JobRunDocument
from dts_client.json_types import ApiField


class OtherFields(TypedDict):
    """Fields from TaskSpec, Family and the REST API. Declare one here only when code reads it by name."""

    name: str
    outputLimit: int
    retries: int
    logs: NotRequired[dict[str, Any]]
    childRevisions: NotRequired[dict[str, int]]
    """For a step that starts child runs: the revision of each job that they use."""


@final
class TaskDocument(OtherFields):
    """A task."""

    taskId: str
    status: str
    attempt: int
    agent: str | None
    boot: str | None
    failures: int
    lost: int
    cancelRequested: bool
    requestId: str | None
    workflow: Annotated[str | None, ApiField(default=None)]
    traceparent: Annotated[str | None, ApiField(default=None)]
    """The W3C trace context of the request that submitted the task."""
    result: str | None
    exitCode: int | None
    reason: str | None
    error: str | None
    outputBytes: int | None
    backgroundEnded: int | None
    returned: Any
    exception: dict[str, str] | None
    truncated: list[str]
    createdAt: str
    updatedAt: str
    dueAt: str | None
    expiresAt: str | None
    waitUntil: Annotated[str | None, ApiField(default=None)]
    unreachableSince: Annotated[str | None, ApiField(default=None)]
    lateAt: Annotated[str | None, ApiField(default=None)]
    """With `lateAfter`: the time from which the task is late, unless it has ended."""
    late: Annotated[bool, ApiField(default=False)]
    progress: dict[str, Any] | None
    warnings: list[dict[str, str]]
    trusted: bool
    project: Annotated[str, ApiField(default="default")]
    """The project that the task belongs to."""
    job: JobRunDocument | None
    startedAt: str | None
    finishedAt: str | None
    waiting: Annotated[str | None, ApiField(default=None)]
    """Why the task waits, according to the leading scheduler."""


class TaskChange(TypedDict):
    """The answer to a cancel or a retry."""

    taskId: str
    status: str
    cancelRequested: NotRequired[bool]


class BulkResult(TypedDict):
    """The result for one task of a bulk request. `status` is an HTTP status."""

    status: int
    taskId: Annotated[str | None, ApiField(default=None)]
    problem: dict[str, Any] | None
    warning: NotRequired[str]
    warnings: NotRequired[list[str]]
    task: NotRequired[TaskDocument]


_Transition = TypedDict("_Transition", {"from": str, "to": str}, total=False)


class HistoryEntry(_Transition, total=False):
    """A change of a task. Some verbs have further fields."""

    at: str
    verb: str
    by: str
    attempt: int
    agent: str
    boot: str


class Explanation(TypedDict, total=False):
    """Why a task is with its agent, or why it waits. Strategies and features add further fields."""

    because: str
    chosen: str


class MatchDocument(TypedDict):
    """A task, and the line of its output that has the text from `start` to `end`."""

    task: TaskDocument
    attempt: int
    line: str
    start: int
    end: int


class SearchPage(TypedDict):
    """A page of a search in output."""

    matches: list[MatchDocument]
    nextCursor: str | None
    timedOut: bool
    unreadable: NotRequired[list[str]]

"""The JSON that the operations on tasks return. Internal."""

from typing import Any, NotRequired, TypedDict, final

from common.features.stage5.jobs.answers import JobRunDocument


class OtherFields(TypedDict):
    """Fields from TaskSpec, Family and the REST API. Declare one here only when code reads it by name."""

    name: str
    outputLimit: int
    retries: int
    logs: NotRequired[dict[str, Any]]


@final
class TaskDocument(OtherFields):
    """A task."""

    taskId: str
    status: str
    project: str
    attempt: int
    failures: int
    lost: int
    agent: str | None
    boot: str | None
    requestId: str | None
    workflow: str | None
    traceparent: str | None
    result: str | None
    error: str | None
    reason: str | None
    waiting: str | None
    exitCode: int | None
    outputBytes: int | None
    backgroundEnded: int | None
    returned: Any
    progress: dict[str, Any] | None
    exception: dict[str, str] | None
    truncated: list[str]
    warnings: list[dict[str, str]]
    job: JobRunDocument | None
    cancelRequested: bool
    late: bool
    trusted: bool
    createdAt: str
    updatedAt: str
    dueAt: str | None
    expiresAt: str | None
    startedAt: str | None
    finishedAt: str | None
    waitUntil: str | None
    unreachableSince: str | None
    lateAt: str | None


class TaskChange(TypedDict):
    """The answer to a cancel or a retry."""

    taskId: str
    status: str
    cancelRequested: NotRequired[bool]


class BulkResult(TypedDict):
    """The result for one task of a bulk request. `status` is an HTTP status."""

    status: int
    taskId: str | None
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

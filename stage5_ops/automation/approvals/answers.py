"""The JSON that the operations on approvals return. Internal."""

from typing import Any, NotRequired, TypedDict

from typing_extensions import TypedDict as SchemaDict  # for OpenAPI: on Python 3.11, pydantic reads only this one

from common.features.stage5.jobs.answers import ApprovalDocument, RunOrigin


class ApprovalRefusal(SchemaDict):
    """Why the caller can't decide: the code and detail of the problem that it would get."""

    code: str
    detail: str


class NeededOutput(SchemaDict):
    """The end of the output of a task that a request needs. `text` is null if it can't be read now."""

    name: str
    taskId: str
    status: str
    text: str | None
    truncated: bool


class CoveredTask(TypedDict, total=False):
    """What a step would run. It also has the other fields of its task that covered_tasks.py lists."""

    name: str
    taskId: str
    jobId: str
    type: str
    files: str
    when: str
    onAgentLost: str
    content: str | list[str]
    revision: int
    count: int
    attempts: int
    maxLost: int | None
    params: dict[str, Any]
    step: dict[str, Any]
    agents: list[str]
    needs: list[str]
    labels: dict[str, str]
    env: dict[str, str]


class RunContext(TypedDict, total=False):
    """What has happened so far in the run around a request."""

    warnings: list[dict[str, str]]
    decisions: list[dict[str, Any]]
    outputs: list[NeededOutput]
    outputsNotShown: int


class RequestDocument(ApprovalDocument, RunOrigin, RunContext, total=False):
    """A request for approval. In a list, it lacks `tasks` and the fields of RunContext."""

    taskId: str
    project: str
    name: str
    workflowId: str | None
    requestedBy: list[str]
    approvedBefore: list[str]
    refusal: ApprovalRefusal | None
    tasks: list[CoveredTask]


class RequestList(TypedDict):
    """A page of the requests that wait."""

    approvals: list[RequestDocument]
    total: int
    cursor: str


class ApprovalOutcome(TypedDict):
    """The result of reading a request, or of deciding on it."""

    answer: str
    request: NotRequired[RequestDocument]
    refusal: NotRequired[ApprovalRefusal]

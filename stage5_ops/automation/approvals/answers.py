"""The JSON that the operations on approvals return."""

from typing import Annotated, Any, NotRequired, TypedDict

from common.features.stage5.jobs.answers import ApprovalDocument, RunOrigin
from dts_client.json_types import ApiField


class ApprovalRefusal(TypedDict):
    """Why the caller can't decide: the code and detail of the problem that it would get."""

    code: str
    detail: str


class NeededOutput(TypedDict):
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
    revision: int
    params: dict[str, Any]
    count: int
    agents: Annotated[list[str], ApiField(default=[], description="the machines that it is for, as with `onEach`")]
    type: str
    content: str | list[str]
    env: dict[str, str]
    labels: dict[str, str]
    needs: list[str]
    when: str
    attempts: int
    onAgentLost: str
    maxLost: NotRequired[int | None]
    files: Annotated[str, ApiField(default="", description="the id of the bundle that it runs with")]
    step: Annotated[
        dict[str, Any], ApiField(default={}, description="job, params, onlyIf and forEach of a step that waits")
    ]


class RunContext(TypedDict, total=False):
    """What has happened so far in the run around a request."""

    warnings: list[dict[str, str]]
    decisions: list[dict[str, Any]]
    outputs: Annotated[list[NeededOutput], ApiField(default=[], description="failures come first")]
    outputsNotShown: Annotated[int, ApiField(default=0)]


class RequestDocument(ApprovalDocument, RunOrigin, RunContext, total=False):
    """A request for approval. In a list, it lacks `tasks` and the fields of RunContext."""

    taskId: str
    project: Annotated[str, ApiField(default="default")]
    workflowId: str | None
    name: str
    requestedBy: list[str]
    approvedBefore: Annotated[
        list[str], ApiField(default=[], description="after a retry, who has approved the same work")
    ]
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

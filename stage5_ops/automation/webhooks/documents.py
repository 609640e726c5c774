"""The JSON objects that the operations on webhooks return, and the REST API sends."""

from typing import Annotated, Literal, NotRequired, TypedDict, final

from pydantic import Field

from common.domain.parsing.names import TaskId
from common.features.workflows.workflow import WorkflowId

INVALID_PARAMS = "INVALID_PARAMS"


@final
class HookAnswer(TypedDict):
    """What became of a signed delivery. `reason` says why it has started nothing.

    `failed` is for GitLab, and for work of a job with `once` that may have been done.
    """

    outcome: Literal["started", "repeated", "filtered", "ping", "failed"]
    reason: str | None
    taskId: NotRequired[Annotated[TaskId | None, Field(default=None)]]
    workflowId: NotRequired[Annotated[WorkflowId | None, Field(default=None)]]


class HookDelivery(TypedDict):
    """A delivery. Copies with the same outcome, and refusals with the same reason, are one entry with their `count`."""

    at: str
    outcome: Literal["started", "repeated", "filtered", "ping", "failed", "refused"]
    reason: str | None
    count: int
    sender: Literal["github", "gitlab", "standard", "bitbucket", "gitee", "hmac", "token"] | None
    event: str | None
    deliveryId: str | None
    address: str | None
    taskId: TaskId | None
    workflowId: WorkflowId | None


class HookDeliveries(TypedDict):
    """A job's last deliveries. `path` and `secret` are null without a hook; `trouble` is why all would be refused."""

    jobId: str
    path: str | None
    secret: str | None
    trouble: str | None
    deliveries: list[HookDelivery]


class HookRefusal(TypedDict):
    """A delivery that the API answers with a problem. If it has failed, `code` is that of the problem."""

    outcome: Literal["failed", "refused"]
    reason: str
    code: NotRequired[str]


HookResult = HookAnswer | HookRefusal

"""The bodies of responses, for the OpenAPI document."""

from typing import Literal

from pydantic import BaseModel, ConfigDict, Field, JsonValue

from common.domain.parsing.names import TaskId
from common.domain.result import Reason
from common.domain.status import Status
from common.domain.task import TaskSpec
from common.features.queries import answers
from common.features.queries.answers import BulkResult
from common.features.stage5.jobs.answers import ApprovalDocument, JobRunDocument, RerunOf
from stage4_api.api.handling.answer_models import fields_from
from stage4_api.api.handling.routes import ApiModel


class Problem(BaseModel):
    """An error (RFC 9457). Programs compare `code`."""

    model_config = ConfigDict(extra="allow", defer_build=True)

    type: str
    title: str
    status: int
    code: str
    detail: str
    instance: str | None = None


class Submitted(ApiModel):
    """A submitted task."""

    task_id: TaskId
    status: Status
    warning: str | None = None
    """Why no agent can run the task now, or a hint about a misspelt strategy. Otherwise the field is left out."""
    warnings: list[str] | None = None
    """Likely mistakes in its fields, if there are any."""


class Cancelled(ApiModel):
    """A task that is cancelled, or will be as soon as its agent has stopped it. Its descendants are cancelled too."""

    task_id: TaskId
    status: Status
    cancel_requested: bool


class TaskProgress(ApiModel):
    """The last line that a task has written to $TASK_PROGRESS."""

    text: str
    fraction: float | None
    """From 0 to 1, if the text begins like `30/200` or `15%`."""
    seconds_left: int | None
    """While the attempt that wrote it runs: the estimated time from `updatedAt` to its end."""
    attempt: int
    updated_at: str


class RunWarning(ApiModel):
    """Something that a run has lost. Its `kind` is agent-left-out, artifact-dropped, restarted, or a later one."""

    kind: str
    message: str


class Children(ApiModel):
    """How many tasks and workflows a task has submitted, and the ids of the first 20."""

    count: int
    tasks: list[str]
    workflows: list[str]


class Logs(ApiModel):
    """The addresses of a task's output and, on request, the end of the output.

    `text` is the end of the stored log. If a running attempt has printed more, `newest` is the end of that.
    """

    href: str
    stream: str
    attempt: int
    text: str | None = None
    offset: int | None = None
    next_offset: int | None = None
    newest: str | None = None


ApprovalState = Literal["later", "waiting", "approved", "rejected", "expired", "withdrawn"]


@fields_from(ApprovalDocument)
class TaskApproval(ApiModel):
    """The approval that a task of a job needs. Its `state` is `later` while the task waits for other tasks, and
    `withdrawn` if the task has ended without a decision. One decision applies to all tasks in its `scope`. `within` is
    in seconds.
    """

    state: ApprovalState
    role: Literal["operator", "admin"]
    scope: Literal["task", "shards", "workflow"]


class RunDecision(ApiModel):
    """An approval or a rejection. `step` is empty for the whole run, and like deploy/install for a step of a child run.
    `workflowId` is the run that has asked.
    """

    state: Literal["approved", "rejected"]
    decided_by: str
    decided_at: str
    comment: str | None
    workflow_id: str | None
    step: str


@fields_from(RerunOf)
class EarlierRun(ApiModel):
    """The run that this one repeats from a step."""


@fields_from(JobRunDocument)
class JobRun(ApiModel):
    """The job that a task or workflow is a run of. Only the server sets it."""

    approval: TaskApproval | None = None
    done_by: str | None = Field(None, description="of a failed run: the run that has done the same work")
    rerun_of: EarlierRun | None = Field(None, description="only in a workflow that runs again from a step")


class Raised(ApiModel):
    """The exception that a function raised. A long message or traceback has lost its middle."""

    type: str
    message: str
    traceback: str


@fields_from(answers.TaskDocument, without=["logs"])
class TaskDocument(TaskSpec):
    """A task. Times are ISO 8601 in UTC; fields without a value are null.

    `truncated` names the fields that are shortened. In lists of tasks, these can be content, http, args, kwargs, env,
    returned and result. For a single task, `result` is the whole output up to 1 MiB, and otherwise the first KiB and
    the last three KiB. An archived task lacks the large values in kwargs and env that it shared with other tasks.
    """

    task_id: TaskId
    status: Status
    reason: Reason | None
    returned: JsonValue = None
    exception: Raised | None = None
    progress: TaskProgress | None = None
    warnings: list[RunWarning] = Field(default_factory=list)
    is_trusted: bool = Field(False, alias="trusted")
    """Whether an admin submitted the task, or wrote what it runs. Only the server decides that."""
    submitted_by: str | None = None
    """The id of the task that has submitted this one, or its workflow."""
    first_ancestor: str | None = None
    """With `submittedBy`: the id of the task or workflow that began its family. Cancel that to stop them all."""
    submitted: Children | None = None
    job: JobRun | None = None


class Task(TaskDocument):
    """A task, with the addresses of its output."""

    logs: Logs


class Page(ApiModel):
    """A page of tasks. `nextCursor` is null on the last page. Other pages can be short, or empty, too."""

    tasks: list[TaskDocument]
    next_cursor: str | None


class LogPart(ApiModel):
    """A part of an attempt's output. Offsets are in bytes. If nextOffset equals offset, there is no more output yet.

    `complete`: the attempt has ended, and this is the last part. `lostBytes`, in the last part, is how many bytes are
    missing because the attempt printed more than its outputLimit; a line in the middle marks the cut. `base64` has the
    original bytes if they are not `text` in UTF-8. `tail` appears once a running attempt has filled the first half of
    its outputLimit, and says how many bytes it has printed: continue at nextOffset with …/log/tail.
    """

    task_id: TaskId
    attempt: int
    text: str
    base64: str | None
    offset: int
    next_offset: int
    complete: bool
    lost_bytes: int
    tail: int | None = None


class History(ApiModel):
    """All changes of a task, oldest first."""

    task_id: TaskId
    history: list[dict[str, JsonValue]]


class Attempt(ApiModel):
    """An attempt of a task."""

    attempt: int
    agent: str | None
    boot: str | None
    assigned_at: str | None
    started_at: str | None
    ended_at: str | None
    ended: dict[str, JsonValue] | None


class Attempts(ApiModel):
    """All attempts of a task, in order."""

    task_id: TaskId
    attempts: list[Attempt]


class Decision(BaseModel):
    """The last decision of a scheduler on a task, and its reason."""

    model_config = ConfigDict(extra="allow", defer_build=True)


class Agent(BaseModel):
    """An agent."""

    model_config = ConfigDict(extra="allow", defer_build=True)

    agent: str
    state: Literal["live", "drained", "quarantined", "unready", "gone"]
    holds: int
    slots: int | None


class Agents(ApiModel):
    """All agents that ever ran here, sorted by id."""

    agents: list[Agent]


class AgentShut(ApiModel):
    """An agent after a drain or a resume."""

    agent: str
    drained: bool


class Counts(ApiModel):
    """The number of tasks in each status."""

    counts: dict[Status, int]


class Health(ApiModel):
    """The process is healthy."""

    status: Literal["ok"]


class Described(BaseModel):
    """An OpenAPI 3.1 document."""

    model_config = ConfigDict(extra="allow", defer_build=True)

    openapi: str


@fields_from(BulkResult)
class Item(BaseModel):
    """The result for one task: the HTTP status of a single request, and the task or a problem."""

    model_config = ConfigDict(extra="forbid", defer_build=True)

    problem: Problem | None = None
    task: Task | None = None


class Results(ApiModel):
    """The results in the order of the request. With a filter, `nextCursor` selects the next page; null at the end."""

    results: list[Item]
    next_cursor: str | None = None

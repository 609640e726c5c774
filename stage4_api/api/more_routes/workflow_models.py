"""Workflows as the OpenAPI document shows them."""

from typing import Annotated, Literal

from pydantic import BaseModel, ConfigDict, Field

from common.domain.parsing.names import TaskId
from common.domain.status import Status
from common.features.stage5 import manual_waits
from common.features.workflows.answers import StepDocument, WorkflowDocument
from common.features.workflows.workflow import WorkflowId
from stage4_api.api.handling.answer_models import fields_from
from stage4_api.api.handling.models import ApprovalState, JobRun, RunDecision, RunWarning, TaskProgress
from stage4_api.api.handling.requests import IN_DIGITS
from stage4_api.api.handling.routes import ApiModel

LARGEST_PAGE = 200


class WorkflowListing(BaseModel):
    """Selects a page of the list of workflows."""

    model_config = ConfigDict(extra="forbid", frozen=True, defer_build=True)

    limit: Annotated[int, IN_DIGITS] = Field(50, ge=1, le=LARGEST_PAGE, description="workflows on a page")
    cursor: str = Field("", max_length=100, description="nextCursor of the previous page")


class StepListing(BaseModel):
    """Which tasks of fan-outs to list, beside the first page of each."""

    model_config = ConfigDict(extra="forbid", frozen=True, defer_build=True)

    step: str = Field(default="", max_length=100, description="the fan-out that `page` applies to")
    page: Annotated[int, IN_DIGITS] = Field(
        default=1, ge=1, le=1_000_000, description="pages have 50 tasks, failures first"
    )
    since: str = Field(
        default="",
        pattern=r"^([0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9:.]{8,15}Z)?$",
        description="a time from an earlier answer: also list all tasks that have run since then",
    )
    values: Literal["true", "false"] = Field(default="false", description="add the beginning of each returned value")


class WorkflowCancel(BaseModel):
    """What to cancel."""

    model_config = ConfigDict(extra="forbid", frozen=True, defer_build=True)

    always: Literal["true", "false"] | None = Field(
        None, description="also cancel tasks with `when: always`; by default only if the workflow was cancelled before"
    )


class WorkflowRetry(ApiModel):
    """What to run again."""

    all: bool = Field(default=False, description="submit the same workflow again under a new id")
    followers: bool = Field(default=True, description="with false, the run of a job starts no jobs that follow it")


class EachAgent(ApiModel):
    """The agents that got a task of their own, and those that were left out, with the reason."""

    agents: list[str]
    left_out: dict[str, str]
    reached: str = ""
    """With `onEach: {reached: STEP}`: that step. The agents on which it never begins are skipped."""


class WorkflowSubmitted(ApiModel):
    """A workflow whose tasks are stored."""

    workflow_id: WorkflowId
    status: Status
    each: dict[str, EachAgent] | None = None
    """For tasks with `onEach`."""
    existed: bool | None = None
    """True if the workflow was submitted before. Then nothing was changed."""
    warning: str | None = None
    """After a retry: why none of its tasks can start now."""
    warnings: list[str] | None = None
    """Likely mistakes, such as a reference that is passed as plain data."""


@fields_from(StepDocument, without=["counts", "tasks", "page", "pages"])
class WorkflowTask(ApiModel):
    """The state of a task of a workflow."""

    task_id: TaskId
    status: Status
    when: Literal["success", "failure", "always"]
    approval: ApprovalState | None = None
    warnings: list[RunWarning] = Field(default_factory=list)
    progress: TaskProgress | None = None


@fields_from(StepDocument)
class WorkflowStep(WorkflowTask):
    """A task, or all tasks of a fan-out. For a fan-out, `taskId` names a task that needs approval, is still awaited, or
    has failed.
    """

    tasks: list[WorkflowTask] | None = None


@fields_from(manual_waits.ManualWait)
class ManualWait(ApiModel):
    """A time in which a workflow ran nothing, and waited for a retry or an approval. Its duration leaves that out."""


@fields_from(WorkflowDocument, without=["each", "decisions", "tasks", "steps", "failedTask", "agents"])
class WorkflowSummary(ApiModel):
    """A workflow. Its status is FAILED if a task without `allowFailure` failed, even if another one handled that."""

    workflow_id: WorkflowId
    status: Status
    job: JobRun | None = None
    manual_waits: list[ManualWait] = Field(default_factory=list)
    warnings: list[RunWarning] = Field(default_factory=list)
    counts: dict[Status, int]


class WorkflowShown(WorkflowSummary):
    """A workflow with its tasks."""

    each: dict[str, EachAgent] | None = None
    """For tasks with `onEach`."""
    decisions: list[RunDecision] = Field(default_factory=list)
    tasks: list[WorkflowTask]


class WorkflowSteps(WorkflowSummary):
    """A workflow with its steps."""

    each: dict[str, EachAgent] | None = None
    decisions: list[RunDecision] = Field(default_factory=list)
    steps: list[WorkflowStep]


class WorkflowPage(ApiModel):
    """Workflows, newest first; `nextCursor` is null after the last."""

    workflows: list[WorkflowSummary]
    next_cursor: str | None

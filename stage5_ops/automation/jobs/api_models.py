"""The query parameters and bodies of requests and responses about jobs."""

from typing import Annotated, Any, Literal

from pydantic import BaseModel, ConfigDict, Field

from common.domain.parsing.names import RequestId, TaskId
from common.domain.status import Status
from common.features.schedules.timetable import ID
from common.features.workflows.workflow import WorkflowId
from stage4_api.api.handling.answer_models import fields_from
from stage4_api.api.handling.models import RunWarning
from stage4_api.api.handling.problems import NOT_FOUND, Problem
from stage4_api.api.handling.requests import IN_DIGITS, ParamsAsked
from stage4_api.api.handling.routes import ApiModel
from stage4_api.api.more_routes.schedule_models import EffectiveValues
from stage4_api.api.more_routes.workflow_models import EachAgent, ManualWait
from stage5_ops.automation.jobs.documents import (
    BriefJobDocument,
    JobBase,
    JobDocument,
    JobScheduleDocument,
    RevisionDocument,
)
from stage5_ops.automation.jobs.model import JobId
from stage5_ops.base.runs import BriefRunDocument, RunDocument

IDS = {"jobId": (f"^{ID}$", "job")}
LOCATION = {"Location": "its address"}
_QUERY = ConfigDict(extra="forbid", frozen=True, defer_build=True)


def no_job(job_id: str) -> Problem:
    """Return the problem for a job that does not exist."""
    return Problem(NOT_FOUND, f"there is no job {job_id!r}")


class JobListing(BaseModel):
    """Selects a page of the jobs."""

    model_config = _QUERY

    search: str = Field("", max_length=200, description="with these words in id, title or description, in any case")
    failing: Literal["true", "false"] = Field("false", description="only those that are failing or stuck")
    limit: Annotated[int, IN_DIGITS] = Field(100, ge=1, le=1000, description="the most jobs to return")
    cursor: str = Field("", max_length=100, description="nextCursor of the previous page")
    containing: str = Field("", max_length=200, description="with this text in their definition; not for runners")


class JobRunListing(BaseModel):
    """Selects a page of a job's runs."""

    model_config = _QUERY

    limit: Annotated[int, IN_DIGITS] = Field(50, ge=1, le=200, description="the most runs to return")
    param: ParamsAsked = ()
    cursor: str = Field("", max_length=200, description="nextCursor of the previous page")


class JobRevisionAsked(BaseModel):
    """Selects a revision to read."""

    model_config = _QUERY

    revision: Annotated[int, IN_DIGITS] = Field(0, ge=0, description="an earlier revision; 0: the current one")


class JobRevisionSeen(BaseModel):
    """Selects which revision may be changed."""

    model_config = _QUERY

    revision: Annotated[int, IN_DIGITS] | None = Field(
        None, ge=0, description="change it only if it still has this revision; 0: only if it does not exist"
    )


class JobRunRequest(ApiModel):
    """A run to start."""

    params: dict[str, Any] = Field(default_factory=dict, description="name -> value; see the job's schema")
    request_id: RequestId | None = Field(None, description="makes it safe to repeat the request")
    followers: bool = Field(default=True, description="with false, the run of a job starts no jobs that follow it")


class JobRunId(ApiModel):
    """The id of a run, which is a task or a workflow."""

    task_id: TaskId | None = None
    workflow_id: WorkflowId | None = None


class JobRunStarted(ApiModel):
    """A run that is stored: a task or a workflow."""

    task_id: TaskId | None = None
    workflow_id: WorkflowId | None = None
    status: Status
    warning: str | None = None
    """Why no agent can run the task now."""
    each: dict[str, EachAgent] | None = None
    """For tasks of a workflow with `onEach`."""
    existed: bool | None = None
    """True if the requestId has started it before. Then nothing was changed."""


@fields_from(BriefRunDocument)
class JobRunBrief(ApiModel):
    """A run: a task or a workflow. If it was `deleted` after its retention, only its status and end are known."""

    task_id: TaskId | None = None
    workflow_id: WorkflowId | None = None
    manual_waits: list[ManualWait] = Field(default_factory=list)
    warnings: list[RunWarning] = Field(default_factory=list)


@fields_from(RunDocument)
class JobRunShown(JobRunBrief):
    """A run, and how it was started. For a workflow, `reason` and `exitCode` are those of a task that failed."""

    params: dict[str, Any]


class JobRunPage(ApiModel):
    """Runs, newest first; `nextCursor` is null after the last."""

    runs: list[JobRunShown]
    next_cursor: str | None


@fields_from(RevisionDocument, without=["commit"])
class JobRevision(ApiModel):
    """Who wrote a revision, and when."""


@fields_from(RevisionDocument)
class ListedJobRevision(JobRevision):
    """A revision. If it came from git, it has its `commit`, with -dirty if the applied files differed from that."""


class JobRevisions(ApiModel):
    """The revisions that are kept, newest first."""

    revisions: list[ListedJobRevision]


@fields_from(JobScheduleDocument)
class JobScheduleShown(ApiModel):
    """One of the schedules of a job. `paused` is its own pause. While the job is paused, `next` is null."""


@fields_from(JobBase, without=["commit"])
class JobFields(JobRevision):
    """What all answers show of a job. `next`, `paused` and `trouble` are about its own schedule.

    If a separate schedule starts it, `schedules` has all of them, and `nextRun` the earliest of their next times.
    """

    job_id: JobId
    schedules: list[JobScheduleShown] | None = None
    project: str = "default"


@fields_from(BriefJobDocument, without=["commit"])
class JobSummary(JobFields):
    """A job in a list, with its last runs."""

    runs: list[JobRunBrief]


@fields_from(JobDocument, without=["commit", "stuck"])
class JobShown(JobFields):
    """A job with its definition and its last runs. Runners don't get what it runs."""

    allowed_agents: dict[str, list[dict[str, str | bool]]] = Field(
        default_factory=dict, description="parameter -> each `agent` that it allows, and whether that is `available`"
    )
    task: dict[str, Any] | None = None
    after: dict[str, Any] | None = None
    last_skip: dict[str, str] | None = Field(
        None, description="the last start that was skipped: `at`, `after`, `reason`"
    )
    hook: dict[str, Any] | None = None
    warnings: list[str] | None = Field(None, description="likely mistakes; only in the answer to a PUT")
    effective: EffectiveValues | None = None
    one_at_a_time: bool | None = None
    repair: Literal["last", "all"] | None = None
    formerly: str | None = None
    any_input: bool = False
    keep: str | None = None
    runs: list[JobRunShown]


class JobPage(ApiModel):
    """Jobs, sorted by id. `total` is how many match the search, and `failing` how many of those are failing."""

    jobs: list[JobSummary]
    next_cursor: str | None
    total: int
    failing: int


class JobDeletion(JobRevisionSeen):
    """Parameters for deleting a job."""

    dry_run: bool = Field(default=False, alias="dryRun", description="answer or refuse as usual, but change nothing")


class JobDeleted(ApiModel):
    """The job that was deleted or, in a dry run, would be deleted."""

    job_id: JobId
    cancelled_runs: list[JobRunBrief] = Field(default=[], description="its runs that had not started")
    continuing_runs: list[JobRunBrief] = Field(default=[], description="its runs that have started, and go on")
    ends_planned_work: bool = Field(default=False, description="whether a backfill or a repair of it ends unfinished")


class JobParamsSchema(BaseModel):
    """A JSON Schema (2020-12) of a run's `params`."""

    model_config = ConfigDict(extra="allow", defer_build=True)

"""Open work in the REST API."""

from typing import Annotated, Any

from pydantic import BaseModel, ConfigDict, Field

from common.domain.task_limits import TASK_ID_PATTERN
from common.features.schedules.timetable import ID
from stage4_api.api.handling.answer_models import fields_from
from stage4_api.api.handling.operation_routes import plain_route
from stage4_api.api.handling.problems import INVALID_JOB, NOT_FOUND
from stage4_api.api.handling.requests import IN_DIGITS, Condition, json_body
from stage4_api.api.handling.routes import ApiModel, ResponseSpec
from stage5_ops.automation.open_work import model
from stage5_ops.automation.open_work.operations import StoreOpenWork

IDS = {"jobId": (f"^{ID}$", "job")}


class OpenWorkListing(BaseModel):
    """Which open work."""

    model_config = ConfigDict(extra="forbid", frozen=True, defer_build=True)

    job: str = Field("", pattern=r"^[A-Za-z0-9_.-]{0,200}$", description="only of this job or schedule")
    limit: Annotated[int, IN_DIGITS] = Field(50, ge=1, le=1000, description="the most jobs to return")
    per_job: Annotated[int, IN_DIGITS] = Field(
        10, ge=1, le=model.MOST_OPEN, alias="perJob", description="the most work to return for each job"
    )
    all_reasons: bool = Field(
        False, alias="allReasons", description="also days that were cancelled, missed or not started, or are unknown"
    )


class RunsToCancel(BaseModel):
    """Which runs."""

    model_config = ConfigDict(extra="forbid", frozen=True, defer_build=True)

    run_ids: tuple[Annotated[str, Field(pattern=TASK_ID_PATTERN)], ...] = Field(
        alias="run", min_length=1, max_length=100, description="the id of a task or workflow; can be repeated"
    )


class WorkToClose(BaseModel):
    """Work that need not run."""

    model_config = ConfigDict(extra="forbid", frozen=True, defer_build=True)

    job_id: str = Field(alias="jobId", pattern=TASK_ID_PATTERN)
    work: list[Condition] | None = Field(
        None, alias="workIds", max_length=model.MOST_OPEN, description="by default, all"
    )
    note: str = Field(pattern=r"\S", max_length=model.LONGEST_NOTE, description="why it need not run")
    day: Condition | None = Field(
        None, description="instead of workIds: the open work of this date, hour or month, or else its scheduled work"
    )
    params: dict[str, Any] | None = Field(None, description="with `day`: only the work with these values")


class WorkToRepeat(BaseModel):
    """The work that a refusal with the code ALREADY_DONE has named."""

    model_config = ConfigDict(extra="forbid", frozen=True, defer_build=True)

    job_id: str = Field(alias="jobId", pattern=TASK_ID_PATTERN)
    work_id: str = Field(alias="workId", pattern=r"^d[0-9a-f]{16}$")
    reason: str = Field("", max_length=model.LONGEST_NOTE, description="for the audit log")


@fields_from(model.AllowedWork)
class AllowedWork(ApiModel):
    """Your next start or retry of this work passes."""


@fields_from(model.WorkRun)
class WorkRun(ApiModel):
    """A task or a workflow, which may have been deleted. Commands take its `name`."""


@fields_from(model.WorkCause)
class WorkCause(ApiModel):
    """The task of a run that failed first."""


@fields_from(model.OpenWork)
class OpenWork(ApiModel):
    """Work that no run has done. `run` is its newest failed run, and `running` an unfinished one."""

    run: WorkRun | None
    cause: WorkCause | None
    running: WorkRun | None


@fields_from(model.JobWork)
class JobWork(ApiModel):
    """The open work of a job, the oldest first. `dropped` counts older work that is no longer stored."""

    work: list[OpenWork]


@fields_from(model.OpenWorkList)
class OpenWorkList(ApiModel):
    """The jobs whose work has been open longest. `total` also counts the jobs beyond the limit."""

    jobs: list[JobWork]


@fields_from(model.ClosedWork)
class ClosedWork(ApiModel):
    """The ids of the work that was open, and is closed now. `undone` is the work of followers that does not start."""

    periods: list[str] = Field(default_factory=list, description="the hours, days, months or times of the closed work")
    params: list[dict[str, Any]] = Field(default_factory=list, description="its values besides the dates")
    undone: list[OpenWork] = Field(default_factory=list)
    running: list[str] = Field(default_factory=list, description="the runs in progress, whose work was not closed")


@fields_from(model.RunToClose)
class RunToClose(ApiModel):
    """The work that can be closed once a run is cancelled, even if it is not open. Otherwise `refusal` says why not."""

    work: OpenWork | None


@fields_from(model.UndoneWork)
class UndoneWork(ApiModel):
    """The work that stays undone if the runs are cancelled."""

    work: list[OpenWork]
    runs: list[RunToClose]


@fields_from(model.WaitsFor)
class WaitsFor(ApiModel):
    """An input that is not done."""


@fields_from(model.WaitingWork)
class WaitingWork(ApiModel):
    """Work of a follower that lacks an input."""

    params: dict[str, Any]
    waits_for: WaitsFor


@fields_from(model.RepairRule)
class RepairRule(ApiModel):
    """A job's `repair`, also if it lacks that field. `days` names the parameters whose date moves."""

    waiting: list[WaitingWork] = Field(default_factory=list)


ROUTES = [
    plain_route(
        StoreOpenWork.allow_again,
        ResponseSpec("Repeat the refused request now.", AllowedWork),
        body=json_body(WorkToRepeat),
        problems=(INVALID_JOB,),
        tag="jobs",
    ),
    plain_route(
        StoreOpenWork.repair_rule, ResponseSpec("Its kind.", RepairRule), problems=(NOT_FOUND,), ids=IDS, tag="jobs"
    ),
    plain_route(
        StoreOpenWork.open_work, ResponseSpec("The open work.", OpenWorkList), query=OpenWorkListing, tag="jobs"
    ),
    plain_route(
        StoreOpenWork.left_by_cancel, ResponseSpec("What stays undone.", UndoneWork), query=RunsToCancel, tag="jobs"
    ),
]

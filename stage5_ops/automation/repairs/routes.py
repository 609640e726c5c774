"""Repairs in the REST API."""

from pydantic import Field

from stage4_api.api.handling.answer_models import fields_from
from stage4_api.api.handling.operation_routes import plain_route
from stage4_api.api.handling.problems import INVALID_BODY, INVALID_JOB, NOT_FOUND
from stage4_api.api.handling.requests import Condition, json_body
from stage4_api.api.handling.routes import ApiModel, ResponseSpec
from stage5_ops.automation.open_work.routes import ClosedWork, WorkToClose
from stage5_ops.automation.repairs import documents
from stage5_ops.automation.repairs.closing import StoreClosing
from stage5_ops.automation.repairs.operations import StoreRepairs
from stage5_ops.history.runs.recent import Cause

TAG = "jobs"
IDS = {"repairId": (r"^[A-Za-z0-9_-]{1,64}$", "repair")}


class RepairSelection(ApiModel):
    """What to repair. Without jobs and runs, all open work."""

    model_config = ApiModel.model_config | {"extra": "forbid"}

    jobs: list[Condition] = Field(default_factory=list, max_length=10_000)
    runs: list[dict[str, str]] = Field(
        default_factory=list, max_length=10_000, description="failed runs, each with a taskId or a workflowId"
    )
    choose: list[Condition] = Field(
        default_factory=list, max_length=10_000, description="work that needs a choice: reasons, or a plan's `choice`"
    )
    followers: bool = Field(True, description="whether the runs start their followers")


class NewRepair(ApiModel):
    """The work of a plan to start."""

    model_config = RepairSelection.model_config

    work: list[str] = Field(description="the `key` of each of the plan's `runs`")
    one_at_a_time: bool = Field(False, description="start each run after the one before it and its followers")


@fields_from(documents.RepairReason)
class RepairReason(ApiModel):
    """Why work waits or is left out."""


@fields_from(documents.PlannedWork)
class PlannedWork(ApiModel):
    """Work that a repair will run."""

    run: dict[str, str] | None


@fields_from(documents.LeftOutWork)
class LeftOutWork(ApiModel):
    """Work that a repair will not run."""

    run: dict[str, str] | None
    reason: RepairReason


@fields_from(documents.RepairPlan)
class RepairPlan(ApiModel):
    """What a repair would do now. `more` counts the open work that does not fit into one repair."""

    runs: list[PlannedWork]
    left_out: list[LeftOutWork]
    not_done: list[LeftOutWork] = Field(default_factory=list)


@fields_from(Cause)
class RepairCause(ApiModel):
    """How the first failed task of a run has failed. `result` is the line of its output that names the error."""


@fields_from(documents.RepairItem)
class RepairItem(ApiModel):
    """Work in a repair."""

    run: dict[str, str] | None
    reason: RepairReason | None
    cause: RepairCause | None = None


@fields_from(documents.Backfill)
class RepairBackfill(ApiModel):
    """What a backfill was asked for."""


@fields_from(documents.RepairSummary)
class RepairSummary(ApiModel):
    """A repair and its progress. `failedFollowers` counts the runs of followers that have failed during it."""

    backfill: RepairBackfill | None


class Repair(RepairSummary):
    """A repair with its work, in order."""

    items: list[RepairItem]
    follower_failures: list[RepairItem] = Field(description="the first 100 of the `failedFollowers`")
    rest: list[str] = Field(description="for a backfill that has ended: the ranges that failed or were not reached")


class RepairList(ApiModel):
    """Repairs, the newest first."""

    repairs: list[RepairSummary]


_REPAIR = ResponseSpec("The repair.", Repair)
ROUTES = [
    plain_route(
        StoreRepairs.plan_repair,
        ResponseSpec("The plan. Nothing was changed.", RepairPlan),
        body=json_body(RepairSelection),
        problems=(INVALID_BODY,),
        tag=TAG,
    ),
    plain_route(
        StoreClosing.close_work,
        ResponseSpec("What was closed.", ClosedWork),
        body=json_body(WorkToClose),
        about="Close open work of a job with a note, so that no repair runs it.",
        problems=(INVALID_JOB,),
        tag=TAG,
    ),
    plain_route(StoreRepairs.start_repair, _REPAIR, body=json_body(NewRepair), problems=(INVALID_BODY,), tag=TAG),
    plain_route(
        StoreRepairs.repairs, ResponseSpec("The repairs.", RepairList), lambda found, _: {"repairs": found}, tag=TAG
    ),
    plain_route(StoreRepairs.repair, _REPAIR, problems=(NOT_FOUND,), ids=IDS, tag=TAG),
    plain_route(StoreRepairs.stop_repair, _REPAIR, problems=(NOT_FOUND,), ids=IDS, tag=TAG),
]

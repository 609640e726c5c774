"""The JSON of repairs."""

from typing import Any, Literal, NotRequired, TypedDict

from dts_client.run_names import RunId
from stage5_ops.history.runs.recent import Cause

PATH = "/api/v1/repairs"

ItemState = Literal["waiting", "running", "succeeded", "failed", "skipped"]
RepairState = Literal["running", "ended", "stopped"]


class RepairReason(TypedDict):
    """Why work waits or is left out. `text` is a phrase, so the console can translate it."""

    code: str
    text: str


class RepairWork(TypedDict):
    """A piece of open work, with its failed or cancelled run if it has one."""

    jobId: str
    workId: str
    leftOutByPause: bool
    params: dict[str, Any]
    plannedAt: str | None
    run: RunId | None
    number: int | None
    """The number of that run."""
    runName: NotRequired[str | None]
    """Its name, if that is known. A run from before a renaming has that of the former job."""
    days: NotRequired[list[str]]
    """The dates that it works on, or else the day or time at which it was due."""
    period: NotRequired[str]
    """In a backfill: the hour, day or month that it works on."""


class PlannedWork(RepairWork):
    """Work that a repair will run."""

    key: str
    """Names this failure of this work, for `start_repair`. It has no blanks."""
    followers: list[str]
    """The jobs that its success will start, directly or through each other."""
    notes: list[str]
    """What the person should know first, as phrases. For example, that the job was changed since."""


class LeftOutWork(RepairWork):
    """Work that a repair will not run."""

    reason: RepairReason
    choice: NotRequired[str | None]
    """If it runs when a person chooses it: its name in `choose`."""
    notes: NotRequired[list[str]]
    """The runs that may have done it, as phrases."""


class RepairPlan(TypedDict):
    """What a repair would do now."""

    runs: list[PlannedWork]
    """In the order in which they start."""
    leftOut: list[LeftOutWork]
    notDone: list[LeftOutWork]
    """Days that were cancelled, missed or not started, or are unknown, and that nobody has chosen. The oldest 1,000."""
    more: int
    """How much further open work does not fit into one repair. That can include work which was not chosen."""
    moreNotDone: NotRequired[int]
    """How many further days `notDone` does not list."""


class WorkOrigin(TypedDict):
    """Why work is open, and its error if it has failed."""

    reason: str
    cause: Cause | None


class WorkList(TypedDict):
    """The plan for some work as if all of it were chosen, so that a person can choose from it."""

    plan: RepairPlan
    origins: dict[str, WorkOrigin]
    """By the `choice` of the work."""


class RepairItem(RepairWork):
    """Work in a repair that was started."""

    state: ItemState
    reason: RepairReason | None
    """Why it waits, or was skipped."""
    cause: NotRequired[Cause | None]
    """How its run has failed in this repair, if that is known."""


class Backfill(TypedDict):
    """What a repair that is a backfill was asked for."""

    jobId: str
    days: str
    """From the first to the last period of its runs, like 2026-12-01..2026-12-31."""
    again: bool
    """Whether it repeats work that was done."""
    followers: bool


class RepairSummary(TypedDict):
    """A repair and its progress."""

    repairId: str
    state: RepairState
    jobs: list[str]
    """The jobs whose work it does. Empty if an earlier release has started it."""
    oneAtATime: bool
    createdAt: str
    createdBy: str
    finishedAt: str | None
    stoppedBy: str | None
    counts: dict[ItemState, int]
    """How many of its items have each state; also 0."""
    failedFollowers: int
    """How many runs of followers have failed during it. A list has this number only for repairs that have ended."""
    backfill: Backfill | None


class Repair(RepairSummary):
    """A repair with its work, in order."""

    items: list[RepairItem]
    followerFailures: list[RepairItem]
    """The first 100 of the `failedFollowers`."""
    rest: list[str]
    """For a backfill that has ended: the ranges of days that failed or were not reached."""

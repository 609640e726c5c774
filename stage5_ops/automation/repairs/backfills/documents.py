"""The JSON of backfills."""

from typing import Literal, NotRequired, TypedDict

from stage5_ops.automation.repairs.documents import LeftOutWork, PlannedWork


class JobBackfillPlan(TypedDict):
    """What a backfill of some days would do now."""

    jobId: str
    planId: str
    """Names exactly these runs, for `start_backfill`."""
    runs: list[PlannedWork]
    """In the order in which they start. Each has its `period`."""
    leftOut: list[LeftOutWork]
    """The other work of these days. Work that is done has the reason `done`."""
    followers: list[str]
    """The jobs that the runs start, directly or through each other."""
    repeats: int
    """How many of the runs repeat work that is done, or may be."""
    once: bool
    """Whether the job has `once`, so that a repeat may do harm."""
    daysWithoutWork: int
    """For how many of the days no schedule has a time."""


class PlannedTime(TypedDict):
    """A time of a schedule that has no successful run, and what a backfill would do for it."""

    utc: str
    local: str
    runId: str
    """The id of its task or workflow. It is empty if only the start of the run decides that."""
    action: Literal["run", "skip"]
    """`skip`: its work is done, in progress or closed, or may be done."""
    otherRun: str | None
    """The run that has done the work or is doing it, like pay#4."""
    reason: str
    period: NotRequired[str]
    """The hour, day or month that it works on, if the days of its job count."""


class BackfillPlan(TypedDict):
    """The missing times of a schedule, oldest first."""

    times: list[PlannedTime]
    warnings: list[str]
    """They name the other times whose runs have failed or were cancelled, and stay undone."""

"""Open work, as operations and the REST API return it. It loads neither pydantic nor redis."""

import shlex
from collections.abc import Mapping, Sequence
from typing import Any, Literal, NotRequired, TypedDict

from common.features.stage5.jobs.parameter_values import Value
from common.text.phrases import phrase
from dts_client.param_texts import as_text

MOST_OPEN = 1000
"""How much open work of one job an answer has."""
LONGEST_NOTE = 500

OwnerKind = Literal["job", "schedule"]
Reason = Literal[
    "failed",
    "paused",
    "superseded",
    "cancelled",
    "missed",
    "schedule-paused",
    "schedule-changed",
    "not-started",
    "outdated",
    "unknown",
]
"""Why work is not done. Lists have those from `cancelled` on only on request."""
InputState = Literal["open", "running", "later", "not-started", "closed"]
"""Why an input of a follower is not done, the most urgent first. `running` includes work that waits in a plan.

`closed`: all that the follower covers of this leader is closed, so there is nothing to read.
"""
Because = Literal["declared", "schedule", "leader", "scheduled-time", "step", "no-date", "unclear"]


class WaitsFor(TypedDict):
    """The input that keeps some work of a follower from starting."""

    jobId: str
    period: str
    state: InputState


class WaitingWork(TypedDict):
    """Some work of a follower that lacks an input."""

    period: str
    params: dict[str, Value]
    waitsFor: WaitsFor


class RepairRule(TypedDict):
    """Whether the next success of a job makes up for its failures (`last`), or each day counts (`all`)."""

    repair: Literal["last", "all"]
    because: Because
    """`unclear`: it gets changing values from the job that it follows, and does not say whether each counts."""
    days: list[str]
    """The parameters whose date moves from run to run."""
    waiting: NotRequired[list[WaitingWork]]
    """For a follower: its oldest work that lacks an input."""


class WorkRun(TypedDict):
    """Names a task or a workflow, which may have been archived or deleted."""

    taskId: NotRequired[str]
    workflowId: NotRequired[str]
    number: int | None
    name: str
    """What people type in commands: `pay#4`, or else its id."""


class WorkCause(TypedDict):
    """The task of a run that failed first."""

    taskId: str
    reason: str | None
    exitCode: int | None


class OpenWork(TypedDict):
    """Work that a schedule has asked for, and no run has done. The details are those of its newest run."""

    jobId: str
    """With the kind `schedule`, the id of a schedule without a job."""
    kind: OwnerKind
    workId: str
    project: str
    params: dict[str, Value]
    dated: bool
    """Whether it counts by itself, so that the success of another day does not make up for it."""
    days: list[str]
    """Its dates, or else the day of its steps, or else the day or time at which it was due."""
    reason: Reason
    supersededBy: str | None
    """With the reason `superseded`: the name of the newer run that has succeeded."""
    plannedAt: str
    schedule: str
    """Empty for the follower of a run that no schedule has started."""
    run: WorkRun | None
    hasRun: bool
    """Whether a retry of `run` would do the work. Otherwise a repair starts a new run."""
    leftOutByPause: bool
    pausedBy: str | None
    pauseReason: str | None
    """Who made that pause, and why, if that is known. Runners get neither."""
    followers: list[str]
    """The jobs that follow it and owe each day. They wait for this work. A runner gets only its own."""
    failures: int
    since: str
    failedAt: str
    cause: WorkCause | None
    running: WorkRun | None
    """An unfinished run of the same work."""
    partlyDoneBy: str | None
    """The name of another run that has done some of its steps since, and did not succeed."""
    inRepair: NotRequired[bool]
    """True while it waits in a repair or a backfill, which will start it."""
    removed: NotRequired[bool]
    """True if its job or schedule was removed. A repair refuses it until that is added again."""
    dayOfHour: NotRequired[str]
    """If its period is an hour: the day on which that begins in the job's time zone."""
    otherSuccess: NotRequired[str]
    """With the reason `unknown`: the name of a run that has done its day with values that no schedule has."""


class JobWork(TypedDict):
    """The open work of one job. `work` has the oldest of `count`, and at least one."""

    jobId: str
    kind: OwnerKind
    count: int
    dropped: int
    """How much older work is no longer listed, because the job had too much."""
    work: list[OpenWork]


class OpenWorkList(TypedDict):
    """The jobs whose work has been open longest. `total` also counts the jobs beyond the limit."""

    jobs: list[JobWork]
    total: int
    hasRecords: NotRequired[bool]
    """True if the one job that was asked for has no open work, but other records. It may have been removed."""


class RunToClose(TypedDict):
    """The work that can be closed once a run is cancelled, or else why there is none."""

    runId: str
    work: OpenWork | None
    """It need not be open, because no schedule may have asked for it."""
    refusal: str


class UndoneWork(TypedDict):
    """The work that stays undone if some runs are cancelled."""

    work: list[OpenWork]
    runs: list[RunToClose]
    """Those of the runs that do some work of a job or schedule."""


class Closing(TypedDict):
    """Who has closed work, and why."""

    by: str
    at: str
    note: str


class WorkState(TypedDict):
    """What has become of some work."""

    jobId: str
    workId: str
    dated: bool
    once: bool
    """Whether its job has `once`."""
    open: bool
    reason: Reason | None
    leftOutByPause: bool
    doneBy: WorkRun | None
    timesDone: int
    running: WorkRun | None
    closed: Closing | None
    partlyDoneBy: str
    """If the run that was asked about has the open work: see OpenWork."""
    run: str
    """The `RunRef.member` of the run that was asked about, or of a step's workflow. Empty for a planned run."""


class AllowedWork(TypedDict):
    """Work that the caller may start again."""

    jobId: str
    workId: str


class ClosedWork(TypedDict):
    """The ids of the work that a call has closed, and the work of followers that now does not start."""

    jobId: str
    closed: list[str]
    periods: NotRequired[list[str]]
    """The hours, days, months or times of the closed work."""
    params: NotRequired[list[dict[str, Value]]]
    """The values besides its dates that say which work was closed. Each combination is listed once."""
    undone: NotRequired[list[OpenWork]]
    running: NotRequired[list[str]]
    """The names of the runs whose work was not closed, because they are in progress."""


def is_certain(work: OpenWork) -> bool:
    """Return whether a repair takes this work although nobody has chosen it."""
    return work["reason"] in ("failed", "paused")


def is_under_way(work: OpenWork) -> bool:
    """Return whether this work is running, or waits in a repair."""
    return bool(work["running"] or work.get("inRepair"))


def repair_command(reason: Reason, job_id: str = "") -> str:
    """Return the command that also runs the work with this reason."""
    return " ".join(filter(None, ["dts retry --open", job_id, "--also", reason]))


def superseded_advice(work: OpenWork) -> str:
    """Return which line a job needs, for work with the reason `superseded`."""
    english = (
        "{0} has succeeded since. If that makes up for it, add `repair: last` to the job {1}. "
        "If each run counts, add `repair: all`."
    )
    return phrase("work.superseded", english, work["supersededBy"] or "", work["jobId"])


def unknown_cause(work: OpenWork) -> str:
    """Return why work with the reason `unknown` may be done."""
    if other := work.get("otherSuccess"):
        return phrase("work.other-success", "{} has done this day with other values, which may be the same work", other)
    english = (
        "it may have been done by a run that was interrupted or repeated, "
        "by the old server after a backup, or before its schedule was edited"
    )
    return phrase("work.may-be-done", english)


def in_progress_error(run_names: Sequence[str]) -> str:
    """Return why the work of these runs was not closed."""
    english = "the work of {} is in progress, so it was not closed. To stop and close it: `dts cancel {} --close NOTE`"
    return phrase("work.in-progress", english, ", ".join(run_names), " ".join(map(shlex.quote, run_names)))


def is_for_day(work: OpenWork, day: str) -> bool:
    """Return whether this is one of its days. A date also matches the hours and planned times of that day."""
    if "dayOfHour" in work:
        return day in (work["dayOfHour"], *work["days"])
    return any(day in (own, own.partition("T")[0]) for own in work["days"])


def has_values(params: Mapping[str, Value], pairs: Sequence[str]) -> bool:
    """Return whether some parameters have all of these NAME=VALUE."""
    return {f"{name}={as_text(value)}" for name, value in params.items()}.issuperset(pairs)


def declinable_work(plan: Mapping[str, Any]) -> dict[str, list[str]]:
    """Return the ids of the work in a repair's plan that a pause has left out and nobody has taken on, by job."""
    idle = [work for work in plan["leftOut"] if work["reason"]["code"] not in ("running", "in-repair")]
    found: dict[str, list[str]] = {}
    for work in (*plan["runs"], *idle):
        if work["leftOutByPause"]:
            found.setdefault(work["jobId"], []).append(work["workId"])
    return found

"""The table of days, as operations and the REST API return it. It loads neither pydantic nor redis."""

from typing import Literal, NotRequired, TypedDict

from common.features.stage5.jobs.parameter_values import Value
from stage5_ops.automation.open_work.model import Closing, OwnerKind, Reason, WorkRun

PATH = "/api/v1/days"
DAY_PATTERN = r"^2[0-9]{3}-[0-9]{2}-[0-9]{2}$"
DAYS_SHOWN = 14
MOST_ROWS = 200
"""The most rows in one answer."""
OTHER_WORK = "*"
"""In place of a schedule's id: the row for the work of a job that none of its schedules asks for."""

DayState = Literal["open", "unknown", "running", "done-twice", "closed", "done", "no-record", "not-due"]
"""The most urgent comes first. `no-record`: dts can't say what happened on that day, and lists nothing as owed."""
NOT_DONE = ("open", "unknown")

DayReason = (
    Reason
    | Literal[
        "overdue",  # open: its time has passed, and no scheduler has started it yet
        "leader",  # open or unknown: it waits for the job that it follows, which has not done this day
        "waiting",  # running: its run is about to start, or waits for an earlier run
        "later",  # not-due: its time has not come, or the job that it follows is still running
        "no-time",  # not-due: no schedule has asked for this day
        "no-catch-up",  # not-due: its time passed without a run, and its schedule has `catchUp: none`
        "before-job",  # no-record: the job did not exist yet
        "dropped",  # no-record: dts keeps only the newest records of a job
        "not-recorded",  # no-record: for example, its schedule had other times then
    ]
)


class OtherSuccess(TypedDict):
    """A manual run that has succeeded for the day of some open work. `params` has only the values that differ."""

    run: WorkRun
    params: dict[str, Value]


class DayWork(TypedDict):
    """One piece of work of a day, like the payout of one region, or the reason why the day has none."""

    workId: str
    """Empty if dts has no record of it."""
    state: DayState
    count: int
    """Usually 1. More if several times of a schedule have done it, and 0 if it only explains an empty day."""
    params: dict[str, Value]
    scheduleId: NotRequired[str]
    """The schedule that has asked for it, which may be that of the job that it follows, or may be gone."""
    period: NotRequired[str]
    """The hour, day, month or time that it works on."""
    plannedAt: str | None
    reason: DayReason | None
    """Why it is not done."""
    runs: list[WorkRun]
    """The runs that dts has recorded for it, the newest first."""
    closed: Closing | None
    choice: str | None
    """Its name in a repair's `choose`, if a repair can take it."""
    inRepair: NotRequired[bool]
    """True while it waits in a repair or a backfill, which will start it."""
    outdated: NotRequired[bool]
    """True if it was done with an input that was redone since, also while it waits to run again."""
    otherSuccesses: NotRequired[list[OtherSuccess]]
    """Only a person knows whether one of these has done this work."""
    waitsFor: NotRequired[str]
    """The job whose work it waits for, if the caller may see that job."""
    waitsForPeriod: NotRequired[str]
    """The hour, day or month of that work."""
    pausedBy: NotRequired[str]
    pauseReason: NotRequired[str]
    """Who made the pause that has left it out, and why, if that is known. Runners get neither."""


class Day(TypedDict):
    """A cell of the table. Its `state` and `reason` are those of its most urgent work."""

    day: str
    state: DayState
    reason: DayReason | None
    count: int
    """How many times the job was due or has run for this day."""
    notDone: int
    """How many of them are open or unknown."""
    repairable: bool
    """Whether a repair can take some of its work."""
    waitsFor: NotRequired[str]
    """The job whose work its most urgent work waits for."""
    inRepair: NotRequired[bool]
    """True if some of its work waits in a repair or a backfill, and none needs a person or is running."""
    outdated: NotRequired[bool]
    """True if its most urgent work was done with an input that was redone since."""
    hours: NotRequired[list[DayState]]
    """If the job works on hours: the state of each hour of the day. One that waits in a repair is `running`."""


class ScheduleDays(TypedDict):
    """The days of one series of work, like one region. A follower has the schedules of the job that it follows."""

    scheduleId: str
    """The first schedule that asks for it; `*` for the work that fits none, like a manual run with other values."""
    params: dict[str, Value]
    """The values that tell it from the other schedules; empty if there are none."""
    days: list[Day]


class JobDays(TypedDict):
    """A row of the table, with one cell for each of the table's days."""

    jobId: str
    kind: OwnerKind
    follows: str | None
    """The job above it in the table that it follows."""
    inputs: NotRequired[list[str]]
    """All jobs that it follows, if there are several."""
    period: NotRequired[Literal["hour", "date", "month"]]
    """What one run works on, if the job can be backfilled."""
    depth: int
    """How many jobs it follows, directly or not."""
    olderNotDone: int
    """How much open or unknown work it has before the first of the table's days."""
    days: list[Day]
    schedules: NotRequired[list[ScheduleDays]]
    """The same days for each series, if it has several. Faults come first, but a follower has its leader's order."""


class DayTable(TypedDict):
    """Jobs whose days count. Those that need a person come first, and followers come directly after their job."""

    days: list[str]
    """Dates like 2027-03-01, the oldest first."""
    today: str
    """The last of `days`, unless an earlier one was asked for."""
    jobs: list[JobDays]
    total: int
    """How many rows there are without the limit."""
    needAttention: int
    """How many of those have open or unknown work of their own, or a time that no scheduler has handled."""

"""The query parameters and bodies of requests and responses about schedules."""

from typing import Annotated, Any, Literal

from pydantic import BaseModel, ConfigDict, Field

from common.domain.parsing.field_types import Instant
from common.domain.parsing.names import TaskId
from common.domain.status import Status
from common.features.schedules.schedule import Schedule
from common.features.schedules.timetable import ScheduleId, Timetable
from common.features.workflows.workflow import WorkflowId
from dts_client.apply_types import Effective
from stage4_api.api.handling.answer_models import fields_from
from stage4_api.api.handling.models import RunWarning
from stage4_api.api.handling.requests import IN_DIGITS, Condition
from stage4_api.api.handling.routes import ApiModel

LARGEST_PAGE = 1000
LARGEST_BATCH = 200


class ScheduleRevision(BaseModel):
    """Selects which revision may be replaced."""

    model_config = ConfigDict(extra="forbid", frozen=True, defer_build=True)

    revision: Condition = Field("", max_length=40, description="replace it only if it still has this revision")


class ScheduleListing(BaseModel):
    """Selects a page of the list."""

    model_config = ConfigDict(extra="forbid", frozen=True, defer_build=True)

    limit: Annotated[int, IN_DIGITS] = Field(100, ge=1, le=LARGEST_PAGE, description="the most schedules to return")
    cursor: str = Field("", max_length=100, description="nextCursor of the previous page")


class SchedulePreview(Timetable):
    """A schedule to preview. It needs no task."""

    task: Any = None
    workflow: Any = None
    notify: Any = None
    late_after: Any = None
    start_by_next: Any = None
    files: Any = None
    after: Instant | None = Field(None, description="show times after this one; by default after now")
    count: int = Field(5, ge=1, le=100, description="how many times to show")


class ScheduleBatch(ApiModel):
    """Schedules by their ids."""

    schedules: dict[ScheduleId, Schedule] = Field(
        min_length=1, max_length=LARGEST_BATCH, json_schema_extra={"additionalProperties": False}
    )


class ScheduleIds(ApiModel):
    """Selects schedules by their ids."""

    schedule_ids: list[ScheduleId] = Field(min_length=1, max_length=LARGEST_BATCH)


class Pause(ApiModel):
    """How long to pause. Without `until`, the schedule stays paused until it is resumed."""

    until: Instant | None = None
    reason: str = Field("", description="stage 5 lists it with the pause")


class Backfill(ApiModel):
    """The period to fill in, including both ends."""

    start: Instant = Field(alias="from")
    end: Instant = Field(alias="until")


class NextTime(ApiModel):
    """A scheduled time, in UTC and in the schedule's time zone."""

    utc: str
    local: str


@fields_from(Effective)
class EffectiveValues(ApiModel):
    """What applies to a job or schedule, including defaults. A PUT returns it with `Prefer: effective`."""


class SkippedDays(ApiModel):
    """A day on which the schedule's calendar prevents runs, or several in a row up to `until`."""

    day: str
    until: str | None = None
    reason: str


class Previewed(ApiModel):
    """The next times of a schedule.

    With a calendar, also the days that are skipped before these times, and warnings.
    """

    words: str
    next: list[NextTime]
    skipped_days: list[SkippedDays] = Field(default_factory=list)
    warnings: list[str] = Field(default_factory=list)


class ScheduleRun(BaseModel):
    """The outcome of a scheduled time, or of several up to `until`: fired, skipped or missed."""

    model_config = ConfigDict(extra="allow", defer_build=True)

    at: str
    outcome: str
    time: str
    status: Status | None
    finishedAt: str | None = None  # noqa: N815  the name in JSON
    reason: str | None = None
    exitCode: int | None = None  # noqa: N815  the name in JSON
    waitsForApproval: bool = False  # noqa: N815  the name in JSON
    warnings: list[RunWarning] = Field(default_factory=list)


class ScheduleDocument(BaseModel):
    """A schedule with its next times and the number of its outcomes. It also has the fields of Schedule."""

    model_config = ConfigDict(extra="allow", defer_build=True)

    scheduleId: ScheduleId  # noqa: N815  the name in JSON
    revision: str
    words: str
    next: list[NextTime]
    fired: int
    skipped: int
    missed: int
    running: list[str]
    waiting: list[str]
    trouble: str | None
    project: str = "default"


class ScheduleShown(ScheduleDocument):
    """A schedule with its last runs, newest first."""

    runs: list[ScheduleRun]
    effective: EffectiveValues | None = None
    takenOver: bool = False  # noqa: N815  the name in JSON
    leftOutWork: list[str] = Field(  # noqa: N815  the name in JSON
        default_factory=list, description="after a resume: what its pauses have left out, for `choose` of a repair"
    )
    skippedDays: list[SkippedDays] = Field(default_factory=list)  # noqa: N815  the name in JSON
    warnings: list[str] = Field(default_factory=list)


class ScheduleListed(ScheduleDocument):
    """A schedule with its newest run that has ended, or with a later time that was missed."""

    lastResult: ScheduleRun | None = None  # noqa: N815  the name in JSON


class SchedulePage(ApiModel):
    """A page of schedules, sorted by id. `nextCursor` is null on the last page."""

    schedules: list[ScheduleListed]
    next_cursor: str | None


class ScheduleWritten(ApiModel):
    """What was done with one schedule of a batch."""

    schedule_id: ScheduleId
    answer: Literal["created", "changed", "unchanged"]
    taken_over: bool = Field(False, description="an admin has stored it as it was, so it is now trusted")
    paused: bool | str
    effective: EffectiveValues | None = None
    next: list[NextTime]
    skipped_days: list[SkippedDays] = Field(default_factory=list)
    warnings: list[str] = Field(default_factory=list)


class SchedulesWritten(ApiModel):
    """The schedules that are stored. If `problem` is not null, the next schedule was refused and the rest were not
    tried.
    """

    schedules: list[ScheduleWritten]
    problem: str | None


class ScheduleDeleted(ApiModel):
    """A deleted schedule. Its tasks stay."""

    schedule_id: ScheduleId


class SchedulesDeleted(ApiModel):
    """What was done with each schedule."""

    answers: list[Literal["OK", "NOT_FOUND", "FENCED"]]


class RunStarted(ApiModel):
    """The task of a run. If it `waits`, the task is created when the previous run has ended."""

    task_id: TaskId | None = None
    workflow_id: WorkflowId | None = None
    waits: bool
    repeated: bool = Field(default=False, description="an earlier request in the same second has started this run")
    warnings: list[str] | None = None


class Filled(ApiModel):
    """The runs that were created, in order."""

    task_ids: list[TaskId] | None = None
    workflow_ids: list[WorkflowId] | None = None
    warnings: list[str] | None = None
    """Which runs of the period stay undone, and which times are skipped."""
    repair_id: str | None = None
    """If the days of its job count: the repair that starts the runs."""

"""The JSON that the operations on jobs return."""

from collections.abc import Mapping
from typing import Annotated, Any, NotRequired, TypedDict

from common.features.stage5.jobs.periods import ZONED_TYPES
from common.features.stage5.teams.projects import InProject
from dts_client.json_types import ApiField
from dts_client.run_names import RunId
from stage5_ops.base.runs import BriefRunDocument, Kind, RunDocument, RunRef


class Timetable(TypedDict):
    """How a job's own schedule stands."""

    next: dict[str, str] | None
    paused: bool | str
    trouble: str | None


class TimingFields(TypedDict):
    """The fields of a schedule that say when it runs. Those that it does not use are null."""

    cron: str | list[str] | None
    every: float | str | None
    timezone: str | None
    calendar: str | None
    workday: int | None


class JobScheduleDocument(TimingFields, Timetable):
    """One of the schedules of a job. `paused` is its own pause. While the job is paused, `next` is null."""

    scheduleId: str
    params: dict[str, Any]


class SeveralSchedules(TypedDict):
    """The fields that a job has only if a separate schedule starts it."""

    schedules: list[JobScheduleDocument]
    nextRun: dict[str, str] | None


class RevisionDocument(TypedDict):
    """Who wrote a revision, and when."""

    revision: int
    updatedAt: str
    updatedBy: str
    commit: NotRequired[str]
    """Only in the list of revisions: in a job, it would be taken for a part of the definition."""


class Origin(RevisionDocument):
    """Where a job comes from."""

    source: str | None
    createdAt: str


class JobBase(Origin, Timetable, InProject):
    """The fields that all answers have of a job."""

    jobId: str
    title: NotRequired[Annotated[str, ApiField(default="")]]
    """Left out if it is empty."""
    kind: Kind
    description: str
    schedules: NotRequired[Annotated[list[JobScheduleDocument] | None, ApiField(default=None)]]
    """All that start it, its own first. Left out unless it has a separate schedule; null for runners."""
    nextRun: NotRequired[Annotated[dict[str, str] | None, ApiField(default=None)]]
    """The earliest `next` of `schedules`. Left out if that field is."""


class BriefJobDocument(JobBase):
    """A job in a list."""

    hasParams: bool
    runs: list[BriefRunDocument]


class AllowedAgent(TypedDict):
    """An agent that a parameter allows, and whether it takes tasks now."""

    agent: str
    available: bool


class JobParameters(TypedDict):
    """The fields of a job that its form is made from."""

    params: dict[str, dict[str, Any]]
    allowedAgents: NotRequired[dict[str, list[AllowedAgent]]]


class SkippedStart(TypedDict):
    """A follower did not start `after` a run, for example because a step with one of its values was skipped."""

    at: str
    after: str
    reason: str
    otherRun: NotRequired[str]
    """Only if the gate has refused it: the run that has done the work or is doing it, like pay#4; or ''."""


class JobDocument(JobBase, JobParameters):
    """One job. It also has the other fields of its definition; `Job.of_document` reads them."""

    workflow: Annotated[dict[str, Any] | None, ApiField(default=None)]
    approval: NotRequired[dict[str, Any] | None]
    timezone: NotRequired[str]
    schedule: Annotated[dict[str, Any] | None, ApiField(default=None)]
    runs: list[RunDocument]
    lastSkip: NotRequired[SkippedStart]
    stuck: NotRequired[str]
    """Why its run can't go on. Only `dts job get` adds it."""


class JobList(TypedDict):
    """A page of jobs."""

    jobs: list[BriefJobDocument]
    cursor: str
    total: int
    failing: int


class RunList(TypedDict):
    """A page of a job's runs."""

    runs: list[RunDocument]
    cursor: str


class Started(RunId):
    """The answer to a request for a run; see StoreJobs.run_job."""

    answer: str
    problems: NotRequired[Mapping[str, str]]
    quota: NotRequired[str]
    """The reason, if the answer is FULL because of a quota."""
    warning: NotRequired[str]
    paused: NotRequired[str]
    """The warning that the job is paused. The REST API appends it to `warning`."""
    each: NotRequired[Mapping[str, Any]]


def started_document(answer: str, run: RunRef) -> Started:
    """Return an answer that names a run."""
    return {"answer": answer, "taskId": run.id} if run.kind == "task" else {"answer": answer, "workflowId": run.id}


def is_written(name: str, value: object) -> bool:
    """Return whether a job's file needs this field of an answer. Two empty values have a meaning."""
    return bool(value) or (name, value) in (("approval", {}), ("oneAtATime", False))


def zone_of(job: Mapping[str, Any]) -> str | None:
    """Return the time zone of a job's schedule and dates. It is None if the job has neither, or hides its schedule."""
    if job.get("timezone"):
        return str(job["timezone"])
    if job.get("schedule"):
        return str(job["schedule"].get("timezone", "UTC"))
    has_dates = any(param.get("of", param.get("type")) in ZONED_TYPES for param in job.get("params", {}).values())
    return "UTC" if has_dates and (job.get("task") or job.get("workflow")) else None


class JobUser(TypedDict):
    """A job or a schedule that names a job, and could not run without it."""

    kind: str
    id: str


class NeedingRun(TypedDict):
    """An unfinished run with a step that has yet to start a job."""

    workflowId: str
    name: str


class AffectedRuns(TypedDict):
    """What removing a job would do to its own runs."""

    endsPlannedWork: bool
    """Whether work of the job waits in a backfill or a repair, and so will not run."""
    cancelledRuns: list[BriefRunDocument]
    continuingRuns: list[BriefRunDocument]


class JobRemoval(AffectedRuns):
    """What removing a job would do."""

    answer: str
    """That of delete_job.lua."""
    refusal: str
    """The error that the removal would raise because of `usedBy` or `neededBy`, or ''."""
    usedBy: list[JobUser]
    neededBy: list[NeedingRun]

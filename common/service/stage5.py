"""What the operations, the scheduler and commands ask of stage 5. Internal.

A learner can skip this module, and each call like `stage5.admission(…)`. Stage 5 is imported when it is first needed.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import AbstractContextManager
from functools import cache
from typing import TYPE_CHECKING, Any, Literal, Protocol, TypeVar, cast

from redis import Redis

from common.domain.task import Submission
from common.features.admission.work import Work
from common.features.audit.entry import AuditQuery
from common.features.queries.overview import ExpiringCalendar, Overview, UnreachableAgent
from common.features.schedules.runs import PendingRun
from common.features.schedules.schedule import Schedule, Timetable
from common.features.schedules.timing import WorkingDays
from common.features.stage5.trust import Trust
from common.features.workflows.store import StoredWorkflow
from common.features.workflows.workflow import Workflow
from common.process.plugins import Hook
from common.process.settings import Settings
from common.store.keys import Keys
from common.store.tasks import TaskStore
from dts_client.status import Submitted

if TYPE_CHECKING:
    from dts_client.run_names import RunId

T = TypeVar("T", bound=Timetable)
CalendarLookup = Callable[[str], WorkingDays]
"""Returns the calendar with a name. Raises InvalidSchedule if it is missing or damaged, and Unavailable."""


class Admission(Protocol):
    """The part of common.features.admission.admit for work that uses stage 5. All methods raise Unavailable."""

    def check(self, work: Work) -> None:
        """Raise Rejected unless the caller may have it run."""

    def check_copy(self, stored: StoredWorkflow) -> None:
        """Raise InvalidWorkflow if the workflow's project was removed, or if one of its jobs has left that project."""

    def decide_inputs(self, workflow: Workflow) -> Workflow:
        """Return the workflow with the trust of each of its tasks."""


class Jobs(Protocol):
    """Handles schedules and workflows that name jobs, with their newest revisions. All methods raise Unavailable."""

    def accept_schedule(self, schedule_id: str, schedule: Schedule) -> None:
        """Call it before the schedule is stored. Raises InvalidSchedule if it does not fit its jobs."""

    def scheduled_run(
        self, schedule: Schedule, schedule_id: str, turn: PendingRun, trust: Trust
    ) -> Submission | Workflow:
        """Return the task or workflow of one run. `trust` is that of the schedule. Raises InvalidSchedule."""

    def put_workflow(self, workflow_id: str, workflow: Workflow, by: str) -> Submitted:
        """Store the workflow with a run in place of each task that names a job. Raises InvalidWorkflow."""

    def put_copy(self, workflow_id: str, stored: StoredWorkflow, by: str) -> Submitted:
        """Store a new run like one that has used jobs. Raises InvalidWorkflow."""


class Stage5Operations(Protocol):
    """The operations of stage 5's plug-ins that earlier stages and commands call on a service."""

    def job(self, job_id: str) -> Mapping[str, Any] | None:
        """Return the document of a job, or None if it does not exist."""

    def job_run(self, job_id: str, number: int) -> "RunId | None":
        """Return the run of a job with this number, or None if there is none."""

    def job_runs(self, job_id: str, limit: int) -> Mapping[str, Any] | None:
        """Return the newest `runs` of a job, or None if there is no such job."""

    def retry_on_machine(self, workflow_id: str, machine: str, by: str) -> dict[str, Any] | None:
        """Add a machine to a run that has left it out. Returns None if the run does not exist."""

    def projects(self) -> Sequence[Mapping[str, Any]]:
        """Return the caller's projects."""

    def receiver_warnings(self, urls: list[str]) -> list[str]:
        """Return a warning for each of these receivers that the task-managers will refuse."""

    def calendar_preview(self, fields: Mapping[str, Any], after: int, count: int) -> dict[str, Any]:
        """Return when a schedule with these fields would run, and which days its calendar skips."""


_ADMISSION = Hook[Callable[[TaskStore], Admission]]("admission")
_JOBS = Hook[Callable[[TaskStore], Jobs]]("jobs")
_READ_CALENDAR = Hook[Callable[[Redis, Keys, str], WorkingDays]]("read_calendar")
EXPIRING_CALENDARS = Hook[Callable[[TaskStore], list[ExpiringCalendar]]]("expiring_calendars")
UNREACHABLE_AGENTS = Hook[Callable[[Redis, Keys], list[UnreachableAgent]]]("unreachable_agents")
PROJECT_OVERVIEW = Hook[Callable[..., Overview]]("project_overview")
STUCK_IDS = Hook[Callable[[TaskStore, Literal["jobs", "schedules"]], Collection[str]]]("stuck_ids")
"""Returns the jobs or schedules whose runs can't go on, according to the last scan for problems."""
SLOT_HOLDERS = Hook[Callable[[TaskStore, str], str]]("slot_holders")
"""Returns which runs fill the agents that a task waits for, or ''."""
BUNDLES = Hook[Any]("bundles")
"""The operations on bundles, for commands that work without an API."""
AUDIT_PAGE = Hook[Callable[[TaskStore, Collection[str], AuditQuery, int, str], tuple[list[Any], str]]]("audit_page")
"""Returns a page of the audit log for some projects."""
_Warn = Callable[[str], object]
COMMAND_STORE = Hook[Callable[[TaskStore, Settings, _Warn], AbstractContextManager[TaskStore]]]("command_store")


def admission(store: TaskStore) -> Admission:
    """Return the checks for work in this store."""
    return _ADMISSION.target(store)


def jobs(store: TaskStore) -> Jobs:
    """Return the jobs in this store."""
    return _JOBS.target(store)


def operations(service: object) -> Stage5Operations:
    """Return `service` with the type of these operations. A service finds them at run time, so mypy can't see them."""
    return cast(Stage5Operations, service)


def stored_calendars(redis: Redis, keys: Keys) -> CalendarLookup:
    """Return a lookup that reads each calendar once."""
    return cache(lambda name: _READ_CALENDAR.target(redis, keys, name))


def with_calendar(store: TaskStore, timetable: T) -> T:
    """Return the timetable with its calendar loaded, if it has one. Raises InvalidSchedule and Unavailable."""
    return timetable.loaded(stored_calendars(store.redis, store.keys)) if timetable.calendar else timetable

"""What schedules ask of stage 5: jobs, calendars and pauses. A learner can skip it."""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from functools import cache
from typing import Any, Literal, NamedTuple, Protocol

from redis import Redis

from common.domain.status import Answer
from common.domain.task import Submission, TaskSpec
from common.features.admission.mistake import Mistake
from common.features.schedules.decision import Decision, ScheduleState
from common.features.schedules.runs import PendingRun
from common.features.schedules.schedule import Schedule
from common.features.schedules.store import StoredSchedule
from common.features.schedules.timetable import Timetable
from common.features.schedules.timing import WorkingDays
from common.features.stage5.trust import Trust
from common.features.workflows.workflow import Workflow
from common.process.plugins import Hook
from common.store.keys import Keys
from common.store.tasks import TaskStore

CalendarLookup = Callable[[str], WorkingDays]
"""Returns the calendar with a name. Raises InvalidSchedule if it is missing or damaged, and Unavailable."""


class Backfilled(NamedTuple):
    """What stage 5 has made of the times of a backfill."""

    turns: Sequence[PendingRun]
    """The times that the schedule has to start itself."""
    warnings: list[str]
    run_ids: Sequence[str] = ()
    """The runs that a repair starts instead."""
    repair_id: str = ""


class Jobs(Protocol):
    """Handles schedules that name jobs, with their newest revisions. All methods raise Unavailable."""

    def accept_schedule(self, schedule_id: str, schedule: Schedule) -> None:
        """Call it before the schedule is stored. Raises InvalidSchedule if it does not fit its jobs."""

    def schedule_warnings(self, schedule_id: str, schedule: Schedule) -> list[str]:
        """Call it before the schedule is stored. Returns a warning for each day that it leaves without a run."""

    def schedule_mistakes(self, schedule: Schedule) -> list[Mistake]:
        """Return the mistakes that only the definitions of its jobs reveal."""

    def scheduled_run(
        self, schedule: Schedule, schedule_id: str, turn: PendingRun, trust: Trust
    ) -> Submission | Workflow:
        """Return the task or workflow of one run. `trust` is that of the schedule. Raises InvalidSchedule."""


class Pauses(Protocol):
    """Pauses with an author and a reason, which take the place of the field `paused`. All methods raise Unavailable."""

    def pause(self, schedule: StoredSchedule, by: str, until: str | None, reason: str) -> Answer:
        """Returns OK, or SAME if the schedule has this pause already. Raises InvalidSchedule."""

    def resume(self, schedule: StoredSchedule, by: str) -> Answer:
        """Returns OK, or SAME if the schedule has no such pause. Raises InvalidSchedule if it has several."""

    def left_out_work(self, schedule: StoredSchedule) -> list[str]:
        """Return the work that the schedule's pauses have left out, as choices for the plan of a repair."""


class CalendarOperations(Protocol):
    """The operation of stage 5 that a preview calls on a service."""

    def calendar_preview(self, fields: Mapping[str, Any], after: int, count: int) -> dict[str, Any]:
        """Return when a schedule with these fields would run, and which days its calendar skips."""


JOBS = Hook[Callable[[TaskStore], Jobs]]("stage5_ops.automation.jobs.resolver:Resolver")
PAUSES = Hook[Callable[[TaskStore], Pauses]]("stage5_ops.automation.pauses.schedules:SchedulePauses")
WITH_PIECE = Hook[Callable[[TaskStore, Schedule, str, PendingRun, Any], Any]](
    "stage5_ops.automation.open_work.starts:with_scheduled_piece"
)
"""Returns the task or workflow for one time of a schedule with its piece of work, like the day that it pays."""
_READ_CALENDAR = Hook[Callable[[Redis, Keys, str], WorkingDays]](
    "stage5_ops.automation.calendars.working_days:read_calendar"
)
BACKFILL = Hook[Callable[[TaskStore, StoredSchedule, Sequence[PendingRun], Sequence[PendingRun], str], Backfilled]](
    "stage5_ops.automation.repairs.backfills.schedules:backfill_schedule"
)
"""Takes all times of a period, the missing ones, and who asks. Starts a plan if the days of their job count."""
CHECK_RUN_NOW = Hook[Callable[[TaskStore, StoredSchedule, PendingRun], None]](
    "stage5_ops.automation.reruns.run_now:check_run_now"
)
"""Raises AlreadyDone if the schedule would only skip this run."""
DECIDE_WITH_PAUSES = Hook[Callable[[Schedule, str, ScheduleState, float], Decision]](
    "stage5_ops.automation.pauses.decision:decide_with_pauses"
)
PAUSE_WARNINGS = Hook[Callable[[TaskStore, StoredSchedule, Literal["pause", "resume", "run"]], list[str]]](
    "stage5_ops.automation.pauses.warnings:schedule_warnings"
)
"""Says what else starts the job of a paused schedule, or that the job itself is paused."""
SANDBOX_WARNINGS = Hook[Callable[[TaskStore, Mapping[str, Iterable[TaskSpec]]], dict[str, list[str]]]](
    "stage5_ops.automation.untrusted_work:sandbox_warnings_by_id"
)
"""Given the tasks of schedules that no admin has stored, by their ids, says which ones run in a sandbox."""
STUCK_IDS = Hook[Callable[[TaskStore, Literal["jobs", "schedules"]], Collection[str]]](
    "stage5_ops.system.problems.store:stuck_ids"
)
"""Returns the jobs or schedules whose runs can't continue, according to the last scan for problems."""


def stored_calendars(redis: Redis, keys: Keys) -> CalendarLookup:
    """Return a lookup that reads each calendar once."""
    return cache(lambda name: _READ_CALENDAR.target(redis, keys, name))


def with_calendar[T: Timetable](store: TaskStore, timetable: T) -> T:
    """Return the timetable with its calendar loaded, if it has one. Raises InvalidSchedule and Unavailable."""
    return timetable.loaded(stored_calendars(store.redis, store.keys)) if timetable.calendar else timetable

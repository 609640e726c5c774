"""Says which day each time of a schedule works on, and which times work on a day."""

from bisect import bisect_left
from collections.abc import Mapping
from datetime import UTC, date, datetime, timedelta
from itertools import islice, takewhile

from common.features.schedules.runs import PendingRun
from common.features.schedules.schedule import Schedule
from common.features.schedules.stage5 import with_calendar
from common.features.schedules.timetable import load_zone
from common.features.stage5.jobs.parameter_values import RELATIVE_DAYS
from common.features.stage5.teams.stored_run import StoredRun
from common.store.tasks import TaskStore
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.references.runs import scheduled_run, step_day_of
from stage5_ops.automation.jobs.runs import AnyRun
from stage5_ops.automation.jobs.step_days import Lookup, scheduled_step_day
from stage5_ops.automation.open_work.store import PlannedRun

DAY = 86_400
QUARTER_HOUR = 900
"""Every time zone differs from UTC by a multiple of this."""
ONE, SEVERAL = "one", "several"
"""The values of `StoredRun.times_of_day`."""


def moving_dates(job: Job, given: Mapping[str, object]) -> dict[str, int]:
    """Return the parameters that get `today` or `yesterday` with these values, each with its distance from today."""
    shifts = {}
    for name, parameter in job.params.items():
        value = given.get(name, parameter.default) if parameter.kind == "date" else None
        values = value if isinstance(value, list | tuple) else [value]
        if found := [shift for word, shift in RELATIVE_DAYS.items() if word in values]:
            shifts[name] = min(found)
    return shifts


class ScheduleDays:
    """The days of one definition of a schedule, which need not be stored. Raises Rejected and Unavailable.

    The day of a time is the earliest moving date of its job, or else that of its steps, or else the day of that time.
    """

    def __init__(self, store: TaskStore, lookup: Lookup, schedule: Schedule) -> None:
        is_loaded = not isinstance(schedule.timing.calendar, str)
        self.schedule = schedule if is_loaded else with_calendar(store, schedule)
        revision = lookup(schedule.job) if schedule.job else None
        self.job = revision.job if revision else None
        self._lookup = lookup
        self._shifts = moving_dates(self.job, schedule.params) if self.job else {}

    def has_date(self, time: float) -> bool:
        """Return whether its job or its steps get a date that moves, so that all times of a day do the same work."""
        return bool(self._shifts or self._step_day(time))

    def day_of(self, time: float) -> date:
        """Return the day that the run for a time works on."""
        if self.job and self._shifts:
            zone = load_zone(self.job.timezone or self.schedule.timezone).info
            return datetime.fromtimestamp(time, zone).date() + timedelta(min(self._shifts.values()))
        step_day = self._step_day(time)
        return date.fromisoformat(step_day) if step_day else self.schedule.timing.day_of(time)

    def times_of(self, day: date, after: float = 0) -> list[int]:
        """Return the first two times after `after` that work on this day."""
        midnight = int(datetime(day.year, day.month, day.day, tzinfo=UTC).timestamp())
        moments = range(midnight - DAY, midnight + 2 * DAY, QUARTER_HOUR)
        start = moments[bisect_left(moments, day, key=self.day_of)]
        times = self.schedule.timing.times(max(start - 1, int(after)))
        return list(islice(takewhile(lambda time: self.day_of(time) == day, times), 2))

    def work_at(self, schedule_id: str, time: int) -> PlannedRun:
        """Return what identifies the work of the run for a time."""
        run = scheduled_run(self._lookup, self.schedule, schedule_id, PendingRun(time))
        return PlannedRun(run.job_run.params if run.job_run else {}, time, step_day_of(run))

    def local_time(self, time: int) -> str:
        """Return a time for a message."""
        return f"{datetime.fromtimestamp(time, self.schedule.timing.zone.info):%Y-%m-%d %H:%M} {self.schedule.timezone}"

    def marked(self, run: AnyRun, time: int) -> AnyRun:
        """Return the run for a time with the mark by which an hourly run is told from a repeat."""
        if (self.job and self.job.repair == "last") or not self.has_date(time):
            return run
        has_several = len(self.times_of(self.day_of(time))) > 1
        return run.with_start_field(StoredRun.times_of_day.name, SEVERAL if has_several else ONE)

    def _step_day(self, time: float) -> str:
        return scheduled_step_day(self._lookup, self.schedule, time, self.schedule.timezone)

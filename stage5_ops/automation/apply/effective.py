"""Computes the time zone, the time limits and the next time that each definition has after an apply."""

from collections.abc import Mapping
from functools import cache

from common.domain.errors import InvalidCalendar
from common.features.operations.declarations import Document
from common.features.schedules.assumptions import schedule_assumptions
from common.features.schedules.documents import next_times
from common.features.schedules.schedule import Schedule
from common.features.schedules.stage5 import CalendarLookup
from common.features.schedules.timetable import Timetable
from common.features.schedules.timing import parse_time
from dts_client.apply_types import Effective
from stage5_ops.automation.apply.kinds import Key, Stored
from stage5_ops.automation.apply.reader import Definition
from stage5_ops.automation.calendars.model import Calendar
from stage5_ops.automation.calendars.working_days import WorkingDays, no_calendar
from stage5_ops.automation.jobs.assumptions import job_assumptions
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.own_schedule import keeps_pause


def effective_values(
    wanted: Mapping[Key, Definition], stored: Mapping[Key, Stored], now: float
) -> dict[str, Effective]:
    """Return the values by names like `job report`."""

    @cache
    def calendar(name: str) -> WorkingDays:
        if (fields := document_after(("calendar", name), wanted, stored)) is None:
            raise InvalidCalendar(no_calendar(name))
        return WorkingDays(name, "", Calendar.of(fields))

    values: dict[str, Effective] = {}
    for key, definition in wanted.items():
        model = definition.model
        if isinstance(model, Job):
            assumed = job_assumptions(model)
            following = _next_time(model.schedule, _job_pause(model, stored.get(key)), calendar, now)
        elif isinstance(model, Schedule):
            assumed = schedule_assumptions(model)
            following = _next_time(model, _schedule_pause(model, stored.get(key)), calendar, now)
        else:
            continue
        values[definition.name] = assumed.effective(following)
    return values


def document_after(key: Key, wanted: Mapping[Key, Definition], stored: Mapping[Key, Stored]) -> Document | None:
    """Return the definition that an object has after the apply, or None."""
    if key in wanted and wanted[key].model:
        return dict(wanted[key].model.document())
    return stored[key]["definition"] if key in stored else None


def _job_pause(job: Job, old: Stored | None) -> bool | str:
    written = job.schedule.paused if job.schedule else False
    if not old or not old["definition"] or old.get("paused", written) == written:
        return written
    return old["paused"] if keeps_pause(Job.of(old["definition"]), job) else written


def _schedule_pause(schedule: Schedule, old: Stored | None) -> bool | str:
    if old and "paused" not in schedule.model_fields_set:
        return old["definition"].get("paused") or False
    return schedule.paused


def _next_time(
    timetable: Timetable | None, paused: bool | str, calendars: CalendarLookup, now: float
) -> dict[str, str] | None:
    if timetable is None or paused is True:
        return None
    after = max(int(now), parse_time(paused) - 1 if paused else 0)
    try:
        return next(iter(next_times(timetable.loaded(calendars), after, 1)), None)
    except InvalidCalendar:
        # Without a server, only the calendars in the files are known.
        return None

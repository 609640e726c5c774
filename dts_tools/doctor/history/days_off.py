"""Checks that a schedule runs on no day that its calendar skips, and moves runs to the right day: I27.

I16 compares all times with those that the scheduler's own code computes. This check reads the stored calendar itself,
so that a mistake in that code can't hide here, too.
"""

import json
from calendar import monthrange
from collections.abc import Iterator, Mapping
from datetime import date, datetime, timedelta
from typing import Any

from redis import Redis

from common.domain.errors import InvalidSchedule
from common.features.schedules.timetable import load_zone
from common.features.schedules.timing import Timing
from common.redis_client.connect import redis_errors
from common.store.keys import Keys
from common.text.timestamps import to_seconds_or_zero
from dts_tools.doctor.history.invariants import I27, Violation
from dts_tools.doctor.history.schedule_times import ScheduleHistory

_WEEKDAYS = ("MON", "TUE", "WED", "THU", "FRI", "SAT", "SUN")
_DAY, _FARTHEST = timedelta(days=1), 92


def check_days_off(plan: ScheduleHistory, redis: Redis, keys: Keys) -> Iterator[Violation]:
    """Yield each run on a day off since the schedule or its calendar was last changed. Raises Unavailable."""
    fields = plan.kept.fields
    if not fields.get("calendar"):
        return
    with redis_errors():
        revision, spec = redis.hmget(f"{keys.namespace}calendar:{fields['calendar']}", "revision", "spec")
    if revision != fields.get("calendarRevision"):
        # It has just been changed. I16 reports it if the difference stays.
        return
    try:
        yield from _runs_on_days_off(plan, json.loads(spec or ""))
    except (ValueError, TypeError, KeyError, AttributeError, InvalidSchedule) as error:
        yield Violation(I27, "", f"schedule {fields.get('scheduleId')}: it or its calendar can't be read: {error!r}")


def _runs_on_days_off(plan: ScheduleHistory, calendar: Mapping[str, Any]) -> Iterator[Violation]:
    schedule, fields = plan.kept.schedule, plan.kept.fields
    if not schedule.calendar:
        # A command of an earlier release has replaced the schedule, and left the hash's field.
        return
    zone, since = load_zone(schedule.timezone).info, to_seconds_or_zero(fields["since"])
    for entry in plan.history:
        if entry.get("outcome") != "fired" or entry.get("manual") or to_seconds_or_zero(entry["time"]) <= since:
            continue
        day = datetime.fromisoformat(entry["time"]).astimezone(zone).date()
        if not _runs_on(day, calendar, schedule.workday):
            seen = f"schedule {fields['scheduleId']} ran on {day}, which the calendar {fields['calendar']} skips"
            yield Violation(I27, "", seen, (json.dumps(entry),))
        elif schedule.timing.moves_runs and not _gets_runs(day, calendar, schedule.timing):
            seen = f"schedule {fields['scheduleId']} ran on {day}, but no run is planned for that day or moves to it"
            yield Violation(I27, "", seen, (json.dumps(entry),))


def _gets_runs(day: date, calendar: Mapping[str, Any], timing: Timing) -> bool:
    """Return whether a run is planned for this working day, or for the days off whose runs move to it."""

    def is_open(other: date) -> bool:
        return _is_working_day(other, calendar) and not any(low <= other <= high for low, high in timing.excepted)

    edge, step = day, -_DAY if timing.on_day_off == "next" else _DAY
    while abs(edge - day).days < _FARTHEST and not is_open(edge + step):
        edge += step
    planned = Timing(timing.sources, timing.zone, timing.excepted).next(timing.start_of(min(day, edge)) - 1)
    return is_open(day) and planned is not None and timing.day_of(planned) <= max(day, edge)


def _runs_on(day: date, calendar: Mapping[str, Any], workday: int | None) -> bool:
    if not workday:
        return _is_working_day(day, calendar)
    month = (day.replace(day=number) for number in range(1, monthrange(day.year, day.month)[1] + 1))
    working = [month_day for month_day in month if _is_working_day(month_day, calendar)]
    return day in working and workday in (working.index(day) + 1, working.index(day) - len(working))


def _is_working_day(day: date, calendar: Mapping[str, Any]) -> bool:
    def listed(name: str) -> bool:
        # Each is a date or a range, and ISO dates compare as text.
        return any(span[:10] <= day.isoformat() <= span[-10:] for span in calendar.get(name, ()))

    weekend = _WEEKDAYS[day.weekday()] in calendar.get("weekend", ("SAT", "SUN"))
    return listed("workdays") or not (weekend or listed("holidays"))

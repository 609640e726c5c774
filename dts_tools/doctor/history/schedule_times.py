"""Checks that each time of a schedule since its last change has exactly one outcome: I16."""

import json
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import islice, takewhile
from typing import Any

from redis import Redis

from common.domain.errors import InvalidSchedule
from common.features.schedules.schedule import Schedule
from common.features.schedules.stage5 import stored_calendars
from common.features.schedules.store import StoredSchedule
from common.features.schedules.timing import WorkingDays, format_time, parse_time
from common.redis_client.connect import redis_errors
from common.store.keys import Keys
from dts_tools.doctor.history.fault_periods import FaultPeriods
from dts_tools.doctor.history.invariants import I16, Violation

WITHIN = 30.0
"""After how many seconds a time must have an outcome."""
SHOWN = 3
"""How many times to list in a violation."""


@dataclass(frozen=True, slots=True)
class ScheduleHistory:
    """A schedule and its history."""

    kept: StoredSchedule
    history: Sequence[Mapping[str, Any]]
    calendar: WorkingDays | None = None
    """None if it has none, or that can't be read."""


def read_schedules(redis: Redis, keys: Keys) -> Iterator[ScheduleHistory]:
    """Yield all schedules. Raises Unavailable."""
    with redis_errors():
        names = [str(name) for name in redis.zrange(keys.schedules, 0, -1)]
    for name in names:
        plan = _read(redis, keys, name)
        # Its calendar may have been changed between the two reads.
        while plan and _lacks_calendar(plan):
            before, plan = plan, _read(redis, keys, name)
            if plan and plan.kept.due.revisions == before.kept.due.revisions:
                break
        if plan:
            yield plan


def _read(redis: Redis, keys: Keys, name: str) -> ScheduleHistory | None:
    with redis_errors(), redis.pipeline(transaction=True) as pipe:
        pipe.hgetall(keys.schedule(name))
        pipe.lrange(keys.schedule_history(name), 0, -1)
        fields, entries = pipe.execute()
    calendar = None
    with suppress(InvalidSchedule):
        calendar = stored_calendars(redis, keys)(fields["calendar"]) if "calendar" in fields else None
    history = [json.loads(entry) for entry in entries]
    return ScheduleHistory(StoredSchedule(fields), history, calendar) if fields else None


def _lacks_calendar(plan: ScheduleHistory) -> bool:
    return (plan.calendar.revision if plan.calendar else "") != plan.kept.due.calendar_revision


def check_schedule_times(plan: ScheduleHistory, *, now: float, quiet: FaultPeriods) -> Iterator[Violation]:
    """Yield times without an outcome, with several, or that do not belong to the schedule; and late ones."""
    fields = plan.kept.fields
    name = fields.get("scheduleId", "?")
    try:
        schedule = plan.kept.schedule
    except InvalidSchedule as error:
        yield Violation(I16, "", f"schedule {name} is invalid: {error}")
        return
    since, entries = _since_change(fields, plan.history)
    waiting = [turn.time for turn in plan.kept.due.state.waiting if not turn.how]
    if schedule.calendar:
        calendar = plan.calendar
        if calendar is None or _lacks_calendar(plan):
            yield Violation(I16, "", f"schedule {name}: its calendar is missing, damaged, or has another revision")
            return
        schedule = schedule.loaded(lambda _: calendar)
    # Runs that waited when the schedule, its calendar or the clock was changed keep their turn. They don't count.
    since = max(since, parse_time(fields["since"]))
    waiting = [time for time in waiting if time > since]
    entries = [entry for entry in entries if "time" in entry and parse_time(entry["time"]) > since]
    last = parse_time(fields["last"])
    expected = Counter(takewhile(lambda time: time <= last, schedule.timing.times(since)))
    found = Counter(_noted(schedule, entries))
    found.update(waiting)
    yield from _violations(name, "has no outcome", expected - found)
    yield from _violations(name, "has one outcome too many", found - expected)
    if fields.get("next") and now > quiet.later(float(fields.get("looksAt") or 0) / 1000, WITHIN):
        yield Violation(I16, "", f"schedule {name}: {fields['next']} has passed without an outcome")


def _since_change(
    fields: Mapping[str, str], history: Sequence[Mapping[str, Any]]
) -> tuple[int, Sequence[Mapping[str, Any]]]:
    """Return since when the times count, and the later entries. Only the newest entries of a long history are kept."""
    changed = max((index for index, entry in enumerate(history) if "verb" in entry), default=None)
    if changed is not None:
        return parse_time(fields["since"]), history[changed + 1 :]
    nominal = [entry for entry in history if _is_nominal(entry)]
    return (parse_time(str(nominal[0]["time"])) - 1 if nominal else parse_time(fields["last"])), nominal


def _noted(schedule: Schedule, entries: Iterable[Mapping[str, Any]]) -> Iterator[int]:
    """Yield each time with an outcome."""
    for entry in filter(_is_nominal, entries):
        first = parse_time(str(entry["time"]))
        if "until" not in entry:
            yield first
            continue
        # The entry has the number of times. If it differs, there is one too many or too few.
        yield from islice(schedule.timing.times(first - 1), entry["count"])


def _is_nominal(entry: Mapping[str, Any]) -> bool:
    return "outcome" in entry and not (entry.get("manual") or entry.get("backfill"))


def _violations(name: str, what: str, times: Counter[int]) -> Iterator[Violation]:
    if times:
        shown = ", ".join(format_time(time) for time in sorted(times)[:SHOWN])
        more = f" and {times.total() - SHOWN} more" if times.total() > SHOWN else ""
        yield Violation(I16, "", f"schedule {name}: {shown}{more} {what}")

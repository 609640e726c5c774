"""Checks that each period that a schedule has passed has a record: I54.

It computes the periods from the timetable, from the last change of the schedule or the rule up to the job's mark.
"""

from collections.abc import Iterator, Mapping
from datetime import datetime
from typing import Any

from redis import Redis

from common.domain.errors import InvalidSchedule
from common.features.schedules.stage5 import stored_calendars
from common.features.schedules.store import StoredSchedule
from common.features.schedules.timetable import load_zone
from common.features.schedules.timing import Timing, format_time, parse_time
from common.features.stage5.jobs.periods import Shift, label_at, shift_of, start_of
from common.store.keys import Keys
from common.store.tasks import TaskStore
from common.text.formatting import json_object
from dts_tools.doctor.history.invariants import I54, Violation
from dts_tools.doctor.history.work.stored_work import StoredWork, items_of

SHOWN = 3
LONGEST = 400 * 86_400
"""How many seconds before the mark are checked. Older records are dropped."""

DayCounts = list[tuple[str, Shift]]
"""Each has a time zone, and a distance from the current hour, day or month."""


def check_passed_periods(work: StoredWork, redis: Redis, keys: Keys) -> Iterator[Violation]:
    """Yield each schedule of a job that has lost periods. Raises Unavailable."""
    planned = {schedule["schedule_id"]: schedule["params"] for schedule in work.rule["schedules"]}
    schedules = list(filter(None, TaskStore(redis, keys).schedules(list(planned)))) if planned else []
    changed = {stored.schedule_id: parse_time(stored.fields["since"]) for stored in schedules}
    for stored in schedules:
        try:
            timing = stored.schedule.loaded(stored_calendars(redis, keys)).timing
        except InvalidSchedule:
            # I16 reports that.
            continue
        # Without a date, the other schedules decide too whether a day or a time is the period.
        since = max(changed.values()) if work.rule["unit"] else changed[stored.schedule_id]
        values = work.rule["defaults"] | planned[stored.schedule_id]
        lost = _lost_periods(work, stored, timing, values, max(since, int(work.since)))
        if lost and stored.schedule.catch_up != "none":
            periods = ", ".join(lost[:SHOWN]) + (f" and {len(lost) - SHOWN} more" if lost[SHOWN:] else "")
            yield Violation(I54, "", f"schedule {stored.schedule_id}: the work of {periods} has no record")


def _lost_periods(
    work: StoredWork, stored: StoredSchedule, timing: Timing, values: Mapping[str, Any], since: int
) -> list[str]:
    marks = json_object(work.fields.get("marks", "")).values()
    end = min((mark["period"] for mark in marks if _has_values(work, mark, values)), default="")
    counts = _day_counts(work.rule, values, stored.schedule.timezone)
    if not (end and counts):
        return []
    since = max(since, int(start_of(end[:10]).timestamp()) - LONGEST)
    recorded = set()
    for record in work.records.values():
        if _has_values(work, record, values):
            recorded |= {record.get("period"), record.get("day")}
    lost = []
    for period in (
        map(format_time, timing.times(since)) if work.rule["unit"] == "time" else _periods(timing, since, counts)
    ):
        if period >= end:
            break
        if period not in recorded and not work.may_have_dropped(period):
            lost.append(period)
    return lost


def _has_values(work: StoredWork, piece: Mapping[str, Any], values: Mapping[str, Any]) -> bool:
    """Only texts are compared, because other values can be written in several ways. An old record may lack a key."""
    params = json_object(piece.get("params", ""))
    names = [name for name in work.rule["keys"] if name not in work.rule["dates"]]
    pairs = [(params.get(name), values.get(name)) for name in names]
    return all(own == wanted for own, wanted in pairs if isinstance(own, str) and isinstance(wanted, str))


def _day_counts(rule: Mapping[str, Any], values: Mapping[str, Any], zone: str) -> DayCounts:
    """Return nothing for a schedule with a fixed date."""
    if dates := items_of(map(values.get, rule["days"])):
        shifts = list(filter(None, map(shift_of, dates)))
        is_moving = len(shifts) == len(dates)
        return [(rule["timezone"] or zone, shift) for shift in shifts] if is_moving else []
    of_steps = [
        (step["own_zone"] or zone or step["default_zone"], Shift(step.get("type", "date"), step["shift"]))
        for step in rule["step_days"]
    ]
    return of_steps or ([(zone, Shift("date", 0))] if rule["unit"] else [])


def _periods(timing: Timing, after: int, counts: DayCounts) -> Iterator[str]:
    """Yield the hours, days or months that the times after this one work on."""
    while (time := timing.next(after)) is not None:
        clocks = [(datetime.fromtimestamp(time, load_zone(zone).info), shift) for zone, shift in counts]
        yield min(label_at(now, shift) for now, shift in clocks)
        after = max(time, min(_start_of_next_period(now, shift) for now, shift in clocks) - 1)


def _start_of_next_period(now: datetime, shift: Shift) -> int:
    start = start_of(label_at(now, Shift(shift.type, 1)))
    return int((start if shift.type == "hour" else start.replace(tzinfo=now.tzinfo)).timestamp())

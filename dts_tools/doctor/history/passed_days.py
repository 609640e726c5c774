"""Checks that each day that a schedule has passed is done, running, closed or listed: I54.

It covers jobs with a date parameter. It computes the days from the timetable, since the last change of those days, and
only takes from the schedule's account how far dts claims to have come. A schedule of an earlier release has no account.
"""

import json
from collections.abc import Iterator, Mapping
from datetime import date, datetime, timedelta, tzinfo
from typing import Any, NamedTuple

from redis import Redis

from common.domain.errors import InvalidSchedule
from common.features.schedules.stage5 import stored_calendars
from common.features.schedules.store import StoredSchedule
from common.features.schedules.timetable import load_zone
from common.features.schedules.timing import Timing, parse_time
from common.features.stage5.jobs.parameter_values import RELATIVE_DAYS
from common.store.keys import Keys
from common.store.tasks import TaskStore
from common.text.formatting import json_object
from common.text.timestamps import to_seconds_or_zero
from common.transports.redis.client import redis_errors
from dts_tools.doctor.history.invariants import I54, Violation
from dts_tools.doctor.history.owed_work import MOST_SETTLED
from dts_tools.doctor.history.reader import TaskRecordsReader

EARLY = 8 * 86_400
"""A record can be so many seconds older than its day, if a person has done that day in advance."""
SHOWN = 3
_RECORDS = ("open:", "undone:", "done:", "closed:")


class _Snapshot(NamedTuple):
    """A schedule and the work of its job at one moment."""

    schedule: StoredSchedule
    job: Mapping[str, Any]
    job_changed: float
    work: Mapping[str, str]
    running: list[str]
    complete_since: float
    """Before this time, records of done work may have been dropped."""


def check_passed_days(redis: Redis, keys: Keys) -> Iterator[Violation]:
    """Yield each schedule that has lost days. Raises Unavailable."""
    store = TaskStore(redis, keys)
    reader = TaskRecordsReader(redis, keys)
    for stored in filter(None, store.schedules(store.schedule_ids())):
        job_id = json_object(stored.fields.get("account", "")).get("job")
        snapshot = _read(redis, keys, stored.schedule_id, job_id) if job_id else None
        if not snapshot:
            continue
        try:
            timing = snapshot.schedule.schedule.loaded(stored_calendars(redis, keys)).timing
        except InvalidSchedule:
            # I16 reports that.
            continue
        records = (json_object(text) for name, text in snapshot.work.items() if name.startswith(_RECORDS))
        recorded = [record.get("params") for record in records]
        running = [reader.fields(name, "jobParams")[0] for name in snapshot.running]
        if not all(running):
            # A run has left Redis since the snapshot.
            continue
        known = [json_object(params or "") for params in (*recorded, *running)]
        lost = [day for day, owed in _owed(snapshot, timing) if not any(_does(params, owed) for params in known)]
        if lost:
            days = ", ".join(map(str, lost[:SHOWN])) + (f" and {len(lost) - SHOWN} more" if lost[SHOWN:] else "")
            seen = f"schedule {stored.schedule_id}: the work of {days} is not done, running, closed or listed"
            yield Violation(I54, "", seen)


def _read(redis: Redis, keys: Keys, schedule_id: str, job_id: str) -> _Snapshot | None:
    """Return None while a task-manager still has to list some of the job's work, or if its lists have overflowed."""
    key = f"{keys.namespace}work:{job_id}"
    with redis_errors(), redis.pipeline(transaction=True) as pipe:
        pipe.hgetall(keys.schedule(schedule_id))
        pipe.hmget(f"{keys.namespace}job:{job_id}", "spec", "revision", "updatedAt")
        pipe.hgetall(key)
        pipe.zrangebylex(f"{keys.namespace}works:unfinished", f"[{job_id} ", f"({job_id}!")
        pipe.exists(f"{key}:gaps", f"{key}:left-out")
        pipe.zcard(f"{key}:settled")
        pipe.zrange(f"{key}:settled", 0, 0, withscores=True)
        fields, (spec, revision, changed), work, running, is_pending, settled, oldest = pipe.execute()
    account = json_object(fields.get("account", ""))
    is_current = (account.get("revision"), account.get("jobRevision")) == (fields.get("revision"), revision)
    if not (spec and is_current and "since" in account) or is_pending or {"dropped", "droppedUndone"} & work.keys():
        return None
    complete_since = oldest[0][1] / 1000 + EARLY if settled >= MOST_SETTLED else 0
    names = [entry.rpartition(" ")[2] for entry in running]
    return _Snapshot(StoredSchedule(fields), json.loads(spec), to_seconds_or_zero(changed), work, names, complete_since)


def _owed(snapshot: _Snapshot, timing: Timing) -> Iterator[tuple[date, dict[str, Any]]]:
    """Yield the date of each day's first time, with the parameters that say which work it does."""
    stored = snapshot.schedule
    job = snapshot.job
    schedule = stored.schedule
    declared = job.get("params", {})
    defaults = {name: parameter.get("default") for name, parameter in declared.items()}
    values = defaults | dict(schedule.params)
    names = job.get("once") or list(declared)
    dated = [name for name in names if declared[name].get("type") == "date" and str(values[name]) in RELATIVE_DAYS]
    # Values of other types can be written in several ways.
    texts = [name for name in names if declared[name].get("type") in ("text", "choice")]
    if not dated or schedule.catch_up == "none" or "daysSince" not in snapshot.work:
        return
    account = json.loads(stored.fields["account"])
    calendar_changed = parse_time(stored.fields["since"]) if schedule.calendar else 0
    since = max(account["since"], to_seconds_or_zero(snapshot.work["daysSince"]), calendar_changed)
    until = min([account["passed"], *(turn.time - 1 for turn in stored.due.state.waiting if not turn.how)])
    zone = load_zone(job.get("timezone") or schedule.timezone).info
    for time in _first_of_each_day(timing, int(max(since, snapshot.complete_since)), until, zone):
        today = datetime.fromtimestamp(time, zone).date()
        days = {name: today + timedelta(RELATIVE_DAYS[values[name]]) for name in dated}
        # An earlier revision may have had other defaults.
        certain = values if time > snapshot.job_changed else schedule.params
        owed = {name: str(certain[name]) for name in texts if certain.get(name)}
        yield min(days.values()), owed | {name: str(day) for name, day in days.items()}


def _first_of_each_day(timing: Timing, after: int, until: int, zone: tzinfo) -> Iterator[int]:
    while (time := timing.next(after)) is not None and time <= until:
        yield time
        tomorrow = datetime.fromtimestamp(time, zone).date() + timedelta(days=1)
        after = max(time, int(datetime.combine(tomorrow, datetime.min.time(), zone).timestamp()) - 1)


def _does(params: Mapping[str, Any], owed: Mapping[str, Any]) -> bool:
    """Return whether a run with these parameters may do the work. One of an earlier revision may lack some."""
    return bool(params) and all(params.get(name, value) == value for name, value in owed.items())

"""Computes the runs that a schedule would have started in a period."""

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import datetime, timedelta, tzinfo
from itertools import groupby, islice, takewhile

from common.domain.errors import InvalidSchedule, Rejected
from common.features.schedules.runs import PendingRun
from common.features.schedules.schedule import Schedule
from common.features.schedules.stage5 import stored_calendars, with_calendar
from common.features.schedules.timetable import Timetable, load_zone
from common.features.schedules.timing import Timing, format_time, parse_time
from common.store.tasks import TaskStore
from common.text.timestamps import from_seconds
from stage5_ops.automation.gaps.left_out_store import LeftOutTimes, Owed, OwedRun
from stage5_ops.automation.jobs.references.checks import stored_jobs
from stage5_ops.automation.jobs.runs import RunRequest, build_run
from stage5_ops.automation.jobs.step_days import job_step_day, scheduled_step_day
from stage5_ops.automation.open_work.days.columns import zone_of
from stage5_ops.automation.open_work.days.gap import Basis, Gap
from stage5_ops.automation.open_work.model import MOST_OPEN
from stage5_ops.automation.open_work.store import OpenWorkStore

MOST_TIMES = 20_000
"""How many times of a period one step goes through."""


def owed_in_gap(store: TaskStore, job_id: str, gap: Gap) -> Owed:
    """Return the runs of a gap, by the definition that the schedule had then. Raises Rejected and Unavailable."""
    runs = _Runs(store, job_id, gap.schedule, gap.basis)
    if not runs.count:
        return Owed()
    times = gap.single_times(stored_calendars(store.redis, store.keys))
    return runs.between(gap.first, gap.last) if times is None else runs.at(times)


def owed_in_note(store: TaskStore, job_id: str, note: LeftOutTimes) -> Owed:
    """Return the runs of a note, with the dates that they had then. Raises Rejected and Unavailable.

    Their other values are those that the schedule has now, if it still exists.
    """
    schedule = _schedule_of(store, job_id, note.schedule)
    if stored := (note.pause or {}).get("basis"):
        basis = Basis.decode(json.loads(stored))
    elif schedule:
        basis = Basis(note.timetable, job_zone=note.zone)
    else:
        return Owed()
    runs = _Runs(store, job_id, note.schedule, basis.with_values(schedule.params) if schedule else basis)
    if not runs.count:
        return Owed()
    first = parse_time(note.first)
    last = parse_time(note.last)
    return runs.at([first]) if first == last else runs.between(first, last)


def _schedule_of(store: TaskStore, job_id: str, schedule_id: str) -> Schedule | None:
    """Return the schedule, if it still exists and starts this job."""
    (stored,) = store.schedules([schedule_id])
    schedule = stored.schedule if stored else None
    return schedule if schedule and (schedule.job or schedule_id) == job_id else None


class _Runs:
    """The runs of one schedule, in the newest revision of its job. The schedule may have been removed."""

    def __init__(self, store: TaskStore, job_id: str, schedule_id: str, basis: Basis) -> None:
        self._store = store
        self._schedule_id = schedule_id
        self._basis = basis
        self._lookup = stored_jobs(store)
        self._schedule = _schedule_of(store, job_id, schedule_id)
        is_jobless = self._schedule and not self._schedule.job
        self._revision = None if is_jobless else self._lookup(job_id)
        (self._rule,) = OpenWorkStore(store).rules([job_id])
        self.count = bool(is_jobless or self._revision) and self._rule["repair"] == "all"
        """Whether these runs are owed."""

    def between(self, first: int, last: int) -> Owed:
        timing = self._timing()
        if any(map(self._values_at(first).get, self._rule["days"])):
            following = _first_of_each_day(timing, first, load_zone(self._basis.zone).info)
        elif self._step_day_at(first):
            following = (next(times) for _, times in groupby(timing.times(first - 1), self._step_day_at))
        else:
            following = timing.times(first - 1)
        in_period = takewhile(lambda time: time <= last, following)
        times = list(islice(in_period, MOST_TIMES))
        rest = next(in_period, None)
        return replace(self.at(times), rest=format_time(rest) if rest else "")

    def at(self, times: Sequence[int]) -> Owed:
        runs = [self._run_at(time) for time in times[-MOST_OPEN:]]
        return Owed("job" if self._revision else "schedule", self._schedule_id, runs, len(times) - len(runs))

    def _run_at(self, time: int) -> OwedRun:
        run_id = PendingRun(time).run_of(self._schedule_id)
        return OwedRun(json.dumps(self._values_at(time)), from_seconds(time), run_id, self._step_day_at(time))

    def _values_at(self, time: int) -> Mapping[str, object]:
        if not self._revision:
            return {}
        basis = self._basis
        job = self._revision.job.model_copy(update={"timezone": basis.zone})
        params = {name: value for name, value in basis.params.items() if name in job.params}
        request = RunRequest(self._revision.job_id, "", time, params, basis.zone, stored=params)
        try:
            run = build_run(replace(self._revision, job=job), request).job_run
        except Rejected:
            if not basis.dated:
                raise
            # The job no longer takes these values. The day is owed nevertheless, and a repair says why it can't run.
            return basis.columns.params_at(time)
        return run.params if run else {}

    def _step_day_at(self, time: int) -> str:
        zone = zone_of(self._basis.timetable)
        if self._revision:
            return job_step_day(self._lookup, self._revision.job, time, zone)
        return scheduled_step_day(self._lookup, self._schedule, time, zone) if self._schedule else ""

    def _timing(self) -> Timing:
        try:
            return self._basis.timing(stored_calendars(self._store.redis, self._store.keys))
        except InvalidSchedule:
            # The calendar that it had then was removed.
            fields = json.loads(self._basis.timetable) | {"calendar": None, "workday": None, "onDayOff": None}
            return with_calendar(self._store, self._schedule or Timetable.parse(json.dumps(fields))).timing


def _first_of_each_day(timing: Timing, first: int, zone: tzinfo) -> Iterator[int]:
    """All runs of a day have the same parameters, and so do the same work."""
    time = timing.next(first - 1)
    while time is not None:
        yield time
        tomorrow = datetime.fromtimestamp(time, zone).date() + timedelta(days=1)
        midnight = int(datetime.combine(tomorrow, datetime.min.time(), zone).timestamp())
        time = timing.next(max(time, midnight - 1))

"""The times that a schedule has passed without a run. stage5_ops/automation/gaps/scripts/gaps.lua finds them."""

import json
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import date, timedelta
from itertools import islice, takewhile
from typing import Any, Self

from common.domain.errors import InvalidSchedule
from common.features.schedules.stage5 import CalendarLookup
from common.features.schedules.timetable import Timetable
from common.features.schedules.timing import Timing
from common.features.stage5.jobs.parameter_values import RELATIVE_DAYS
from stage5_ops.automation.open_work.days.columns import ScheduleColumns, parse_timetable, zone_of
from stage5_ops.automation.open_work.model import MOST_OPEN, Reason, dates_in

MOST_SHIFTED_DAYS = 4
"""By how many days a new time zone and `yesterday` together can move the day of a time."""


@dataclass(frozen=True, slots=True)
class Basis:
    """All that decides when a schedule runs, and which day each of its times does."""

    timetable: str
    """JSON."""
    params: Mapping[str, Any] = field(default_factory=dict)
    """The values that the schedule gives its job, and the defaults `today` and `yesterday`."""
    dated: frozenset[str] = frozenset()
    """The parameters that get `today` or `yesterday`."""
    job_zone: str = ""
    step_day: str = ""
    """`yesterday` if a step gives its job that date."""

    @classmethod
    def of(cls, schedule: Mapping[str, Any], job: Mapping[str, Any], step_day: str = "") -> Self:
        """Return the basis of a schedule, given its document and that of its job, which is empty without one."""
        names = {info.alias or name for name, info in Timetable.model_fields.items()}
        timetable = json.dumps({name: value for name, value in schedule.items() if name in names})
        defaults = {
            name: parameter.get("default")
            for name, parameter in (job.get("params") or {}).items()
            if "date" in (parameter.get("type"), parameter.get("of"))
        }
        given = schedule.get("params") or {}
        dates = {name: given.get(name, default) for name, default in defaults.items()}
        moving = {name: value for name, value in dates.items() if RELATIVE_DAYS.keys() & set(dates_in({name: value}))}
        return cls(timetable, {**given, **moving}, frozenset(moving), job.get("timezone") or "", step_day)

    @classmethod
    def decode(cls, stored: Mapping[str, Any]) -> Self:
        """Return the basis that gaps.lua has stored."""
        job = {"params": stored["dates"], "timezone": stored.get("zone")}
        return cls.of(json.loads(stored["schedule"]), job, stored.get("stepDay", ""))

    def with_values(self, given: Mapping[str, Any]) -> Self:
        """Return it with other values for the parameters that decide no day."""
        return replace(self, params={**given, **{name: self.params[name] for name in self.dated}})

    @property
    def zone(self) -> str:
        """The time zone for `today`."""
        return self.job_zone or zone_of(self.timetable)

    @property
    def columns(self) -> ScheduleColumns:
        rules = {"days": self.dated, "stepDay": self.step_day}
        return ScheduleColumns({"defaults": {}, "rules": rules}, self.params, zone_of(self.timetable), self.zone)

    def timing(self, calendars: CalendarLookup) -> Timing:
        """Raises InvalidSchedule if its calendar is gone, and Unavailable."""
        return parse_timetable(self.timetable).loaded(calendars).timing


def lost_days(old: Basis, new: Basis, at: float, calendars: CalendarLookup) -> dict[str, int]:
    """Return the days that a change at the time `at` leaves without a run, each with its time under the new basis.

    Such a day was still to come under the old basis, and all its times under the new one have passed.
    This does not check whether a run has done the day. Raises Unavailable.
    """
    try:
        old_timing = old.timing(calendars)
        new_timing = new.timing(calendars)
    except InvalidSchedule:
        return {}
    has_days = bool(new.dated or new.step_day)
    now = int(at)
    lost = {}
    for day in _days_until(new.columns.day_of(now)):
        old_start, old_end = old.columns.period_of(day)
        new_start, new_end = new.columns.period_of(day)
        was_to_come = _first_time(old_timing, max(old_start, now + 1), old_end)
        is_to_come = _first_time(new_timing, max(new_start, now + 1), new_end)
        # Without a date, each time is work of its own, so no record would show that the day has had a run.
        had_a_time = not has_days and _first_time(old_timing, old_start, min(old_end, now + 1))
        passed = _first_time(new_timing, new_start, new_end)
        if was_to_come and passed and not (is_to_come or had_a_time):
            lost[day] = passed
    return lost


def _days_until(last: str) -> Iterator[str]:
    return (str(date.fromisoformat(last) - timedelta(back)) for back in reversed(range(MOST_SHIFTED_DAYS)))


def _first_time(timing: Timing, start: int, end: int) -> int | None:
    time = timing.next(start - 1)
    return time if time is not None and time < end else None


@dataclass(frozen=True, slots=True)
class Gap:
    """The times of a schedule from `first` to `last`, in seconds since 1970. Some of their days may be done."""

    schedule: str
    basis: Basis
    first: int
    last: int
    reason: Reason
    is_exact: bool = False
    """Whether `first` is its only time, whatever the timetable says."""
    before: Basis | None = None
    """If the gap is a change at the time `first`: the basis until then."""
    after: Basis | None = None
    """If its times were waiting or overdue during a change: the basis with which they start."""

    @classmethod
    def decode(cls, text: str) -> Self:
        stored = json.loads(text)
        before = Basis.decode(stored["before"]) if "before" in stored else None
        after = Basis.decode(stored["after"]) if "after" in stored else None
        first = int(stored["first"])
        last = int(stored["last"])
        basis = Basis.decode(stored["basis"])
        return cls(stored["schedule"], basis, first, last, stored["reason"], "isExact" in stored, before, after)

    def single_times(self, calendars: CalendarLookup) -> list[int] | None:
        """Return its times; None if they are all those of its timetable in its period. Raises Unavailable."""
        if self.before:
            return list(lost_days(self.before, self.basis, self.first, calendars).values())
        if self.after:
            return self._moved_times(self.after, calendars)
        return [self.first] if self.is_exact else None

    def _moved_times(self, after: Basis, calendars: CalendarLookup) -> list[int]:
        """Return the times that would have done another day without the change."""
        if not (self.basis.dated or self.basis.step_day):
            return []
        times = [self.first]
        with suppress(InvalidSchedule):
            following = self.basis.timing(calendars).times(self.first)
            times += islice(takewhile(lambda time: time <= self.last, following), MOST_OPEN)
        old, new = self.basis.columns, after.columns
        return [time for time in times if old.day_of(time) != new.day_of(time)]

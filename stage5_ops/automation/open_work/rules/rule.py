"""Rule: all that decides which work the runs of one job do. It needs no other definition, so it outlives its job."""

import hashlib
import json
from collections.abc import Mapping
from functools import cached_property, lru_cache
from typing import Any, Literal

from pydantic import BaseModel, ConfigDict

from common.features.schedules.stage5 import CalendarLookup
from common.features.schedules.timetable import Timetable
from common.features.schedules.timing import Timing
from stage5_ops.automation.open_work.model import Because, OwnerKind, RepairRule
from stage5_ops.automation.open_work.rules.periods import DayCount, day_at, shifts_in, with_real_dates

Params = Mapping[str, Any]
Mode = Literal["last", "all", "once"]

parse_timetable = lru_cache(1024)(Timetable.parse)
"""Cached, because many schedules have the same times."""


class _Frozen(BaseModel):
    model_config = ConfigDict(frozen=True, defer_build=True)


class RuleSchedule(_Frozen):
    """A schedule that starts the job."""

    schedule_id: str
    timetable_json: str
    params: dict[str, Any] = {}

    @property
    def timetable(self) -> Timetable:
        """Its times without their calendar, and whether it is paused."""
        return parse_timetable(self.timetable_json)

    def timing(self, calendars: CalendarLookup) -> Timing:
        """Raises InvalidSchedule if its calendar is gone, and Unavailable."""
        return self.timetable.loaded(calendars).timing


class StepDay(_Frozen):
    """A `today` or `yesterday` that the job of a step gets."""

    shift: int
    own_zone: str
    """The `timezone` of that job, or ''."""
    default_zone: str
    """The zone in which it counts if the run around it has none."""


class Leader(_Frozen):
    """The field `after` of a job."""

    job: str
    when: str = "success"
    params: dict[str, Any] = {}


class Rule(_Frozen):
    """The rule of a job, or of a schedule without one. The defaults are those of a schedule with a plain task."""

    job_id: str
    kind: OwnerKind = "schedule"
    mode: Mode = "last"
    because: Because = "no-date"
    created_at: str = ""
    is_removed: bool = False

    defaults: dict[str, Any] = {}
    """The default of each parameter, as it is written; None without one."""
    dates: tuple[str, ...] = ()
    """The parameters of the type `date`."""
    days: tuple[str, ...] = ()
    """Those of them that give a run its period."""
    moved: tuple[str, ...] = ()
    """Those to which a separate schedule has ever given `today` or `yesterday`."""
    passed: tuple[str, ...] = ()
    """The other parameters that get their value from its leader."""
    keys: tuple[str, ...] = ()
    """The names in `once`, or else the parameters to which a schedule or `after` has ever given a value."""

    step_days: tuple[StepDay, ...] = ()
    """They give the period if it has no date of its own."""
    unit: Literal["", "day", "time"] = ""
    """The period without any date: the day on which a run was due, its scheduled time, or none."""
    timezone: str = ""
    """The job's own."""

    schedules: tuple[RuleSchedule, ...] = ()
    """Its own schedule comes first."""
    leader: Leader | None = None
    sources: tuple[str, ...] = ()
    """The other jobs from whose definitions it was made."""

    @property
    def is_dated(self) -> bool:
        """Whether each piece of its work counts, so that it has a gate."""
        return self.mode != "last"

    @property
    def is_only_manual(self) -> bool:
        """Whether it may be repeated at will, like a report that nothing starts."""
        return self.mode == "all" and not (self.schedules or self.leader)

    @cached_property
    def keying(self) -> str:
        """Changes if the ids of its work do. It is '' for a job whose parameters decide nothing."""
        is_once = self.mode == "once"
        return digest(is_once, self.days, self.keys) if is_once or self.days or self.keys else ""

    def document(self) -> RepairRule:
        return RepairRule(repair="all" if self.is_dated else "last", because=self.because, days=sorted(self.days))

    def schedule(self, schedule_id: str) -> RuleSchedule | None:
        return next((schedule for schedule in self.schedules if schedule.schedule_id == schedule_id), None)

    def zone_for(self, given: Params) -> str:
        """Return the zone of a run that no schedule starts: that of the schedule with these values. '' without any."""
        values = {**self.defaults, **given}

        def fits(schedule: RuleSchedule) -> bool:
            theirs = self.defaults | schedule.params
            return all(values.get(name) == theirs.get(name) for name in self.keys)

        schedule = next(filter(fits, self.schedules), next(iter(self.schedules), None))
        return schedule.timetable.timezone if schedule else ""

    def values_at(self, time: float, zone: str, given: Params) -> dict[str, Any]:
        """Return all values of a run for this time, with defaults and real dates."""
        today = day_at(time, [DayCount(self.timezone or zone or "UTC")])
        values = {name: given.get(name, default) for name, default in self.defaults.items()}
        return values | {name: with_real_dates(values[name], today) for name in self.dates}

    def step_counts(self, zone: str) -> list[DayCount]:
        """Return how its steps count their days in a run with this zone, which can be ''."""
        return [DayCount(step.own_zone or zone or step.default_zone, step.shift) for step in self.step_days]

    def counts_of(self, schedule: RuleSchedule) -> list[DayCount]:
        """Return how the times of a schedule become days; nothing if they don't, as with a fixed date."""
        zone = schedule.timetable.timezone
        values = self.defaults | schedule.params
        if any(values.get(name) for name in self.days):
            shifts = [shift for name in self.days for shift in shifts_in(values.get(name))]
            return [DayCount(self.timezone or zone, min(shifts))] if shifts else []
        return self.step_counts(zone) or ([DayCount(zone)] if self.unit else [])


@lru_cache(4096)
def parse_rule(text: str) -> Rule:
    """Return a stored rule."""
    return Rule.model_validate_json(text)


def digest(*parts: object) -> str:
    """Return 16 hexadecimal digits for some JSON values."""
    return hashlib.blake2b(json.dumps(parts).encode(), digest_size=8).hexdigest()

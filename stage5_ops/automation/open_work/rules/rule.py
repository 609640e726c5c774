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
from common.features.stage5.jobs.periods import PeriodType, real_period
from stage5_ops.automation.open_work.model import Because, OwnerKind, RepairRule
from stage5_ops.automation.open_work.rules.periods import DayCount, local_time, shifts_in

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
    """A word like `today` or `last-month` that the job of a step gets."""

    shift: int
    type: PeriodType = "date"
    own_zone: str
    """The `timezone` of that job, or ''."""
    default_zone: str
    """The zone in which it counts if the run around it has none."""


class Leader(_Frozen):
    """The field `after` of a job."""

    job: str | tuple[str, ...]
    when: str = "success"
    params: dict[str, Any] = {}

    @property
    def jobs(self) -> tuple[str, ...]:
        return (self.job,) if isinstance(self.job, str) else self.job


class Inputs(_Frozen):
    """How a follower takes its period from its leaders, if each of its pieces waits for theirs."""

    jobs: tuple[str, ...]
    """The leaders, by the ids that they have after any renaming."""
    shift: int
    """The distance of a leader's period from the current one. The follower's own words count from there."""
    offset: int
    """How many periods its piece is after the pieces of its leaders."""
    zone: str
    """The time zone of its first leader, or ''."""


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
    """The parameters of the types `date`, `hour` and `month`."""
    days: tuple[str, ...] = ()
    """Those of them that give a run its period."""
    period_type: PeriodType = "date"
    """The type of its `days`, or else of its `step_days`."""
    moved: tuple[str, ...] = ()
    """The `dates` to which a separate schedule has ever given a word like `today`."""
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
    inputs: Inputs | None = None
    """Without them, a follower starts after each run of its leader."""
    needs_inputs: bool = False
    """Whether it can't start without them: it has several leaders, or a date that only they can give."""
    sources: tuple[str, ...] = ()
    """The other jobs from whose definitions it was made."""

    @property
    def is_dated(self) -> bool:
        """Whether each piece of its work counts, so that it has a gate."""
        return self.mode != "last"

    @property
    def leaders(self) -> tuple[str, ...]:
        """The jobs that it follows."""
        return self.leader.jobs if self.leader else ()

    @property
    def has_periods(self) -> bool:
        """Whether each piece of its work has a period, so that it can be an input."""
        return self.is_dated and bool(self.days or self.step_days or self.unit)

    @property
    def shift(self) -> int | None:
        """The distance of its period from the current one, as its schedule, its leaders or its defaults have it."""
        if self.inputs:
            return self.inputs.shift + self.inputs.offset
        given = self.schedules[0].params if self.schedules else {}
        return min((count.shift for count in self.counts_for(given, "UTC")), default=None)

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
        if schedule:
            return schedule.timetable.timezone
        return self.inputs.zone if self.inputs else ""

    def values_at(self, time: float, zone: str, given: Params) -> dict[str, Any]:
        """Return all values of a run for this time, with defaults and real dates."""
        local = local_time(time, self.timezone or zone or "UTC")
        values = {name: given.get(name, default) for name, default in self.defaults.items()}
        return values | {name: real_period(values[name], local) for name in self.dates}

    def step_counts(self, zone: str) -> list[DayCount]:
        """Return how its steps count their days in a run with this zone, which can be ''."""
        return [DayCount(step.own_zone or zone or step.default_zone, step.shift, step.type) for step in self.step_days]

    def counts_of(self, schedule: RuleSchedule) -> list[DayCount]:
        """Return how the times of a schedule become periods; nothing if they don't, as with a fixed date."""
        return self.counts_for(schedule.params, schedule.timetable.timezone)

    def counts_for(self, given: Params, zone: str) -> list[DayCount]:
        """Like `counts_of`, for runs with these values in this zone."""
        values = self.defaults | dict(given)
        if any(values.get(name) for name in self.days):
            shifts = [shift for name in self.days for shift in shifts_in(values.get(name))]
            return [DayCount(self.timezone or zone, min(shifts), self.period_type)] if shifts else []
        return self.step_counts(zone) or ([DayCount(zone)] if self.unit else [])


@lru_cache(4096)
def parse_rule(text: str) -> Rule:
    """Return a stored rule."""
    return Rule.model_validate_json(text)


def digest(*parts: object) -> str:
    """Return 16 hexadecimal digits for some JSON values."""
    return hashlib.blake2b(json.dumps(parts).encode(), digest_size=8).hexdigest()

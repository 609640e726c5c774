"""Decides in which column of the table some work is.

Work with a date is under that date, and under the earliest if it has several. Other work is under the day of its
planned time, in the time zone of its schedule. A follower is under the day of the run that it follows.
"""

import json
from collections.abc import Mapping
from datetime import date, datetime, timedelta, tzinfo
from functools import lru_cache
from typing import Any, NotRequired, TypedDict

from common.features.schedules.timetable import Timetable, load_zone
from common.features.stage5.jobs.parameter_values import RELATIVE_DAYS
from common.text.timestamps import to_seconds
from stage5_ops.automation.open_work.days.store import StoredRow
from stage5_ops.automation.open_work.model import dates_in
from stage5_ops.base.work import DATE

Params = Mapping[str, Any]

parse_timetable = lru_cache(1024)(Timetable.parse)
"""Cached, because many schedules have the same times."""


class JobDates(TypedDict):
    """The part of a StoredRow that decides the days of a schedule."""

    rules: Mapping[str, Any]
    defaults: Mapping[str, Any]
    zone: NotRequired[str | None]


class ScheduleColumns:
    """The columns of the times of one schedule."""

    def __init__(self, row: JobDates, given: Params, zone: str, job_zone: str = "") -> None:
        """`given` and `zone` are the schedule's. `job_zone` is the one that the job had at the time, if it differs."""
        self._values = {**row["defaults"], **given}
        self._dated = row["rules"]["days"]
        dates = dates_in({name: self._values.get(name) or "" for name in self._dated})
        self.has_date = bool(dates)
        self._fixed = min((day for day in dates if DATE.fullmatch(day)), default="")
        shifts = [RELATIVE_DAYS[day] for day in dates if day in RELATIVE_DAYS]
        self.is_fixed = bool(self._fixed and not shifts)
        """Whether all its times do the same day."""
        step_day = row["rules"].get("stepDay")
        self._shift = timedelta(min(shifts, default=RELATIVE_DAYS[step_day or "today"]))
        self.zone: tzinfo = load_zone((job_zone or row.get("zone") or zone) if dates or step_day else zone).info

    @property
    def steady_values(self) -> dict[str, Any]:
        """The values that are the same on each day."""
        return {name: value for name, value in self.params_at(time=0).items() if name not in self._dated}

    def day_of(self, time: float) -> str:
        """Return the column of a time, in seconds since 1970."""
        return self._fixed if self.is_fixed else (self._local_day(time) + self._shift).isoformat()

    def period_of(self, day: str) -> tuple[int, int]:
        """Return the first second whose time is in this column, and the first after it."""
        midnight = datetime.combine(date.fromisoformat(day) - self._shift, datetime.min.time(), self.zone)
        return int(midnight.timestamp()), int((midnight + timedelta(days=1)).timestamp())

    def params_at(self, time: float) -> dict[str, Any]:
        """Return the values of the run for a time."""
        today = self._local_day(time)
        real = {word: (today + timedelta(shift)).isoformat() for word, shift in RELATIVE_DAYS.items()}
        # Lua has turned empty lists into objects.
        values = {name: [] if value == {} else value for name, value in self._values.items()}
        for name in values.keys() & self._dated:
            value = values[name]
            values[name] = [real.get(day, day) for day in value] if isinstance(value, list) else real.get(value, value)
        return values

    def _local_day(self, time: float) -> date:
        return datetime.fromtimestamp(time, self.zone).date()


class Columns:
    """The columns of the work of one job. `leader` has those of the job that it follows, if its days count."""

    def __init__(self, row: StoredRow, leader: "Columns | None") -> None:
        self._row = row
        self._leader = leader
        self.schedules = {
            stored["id"]: ScheduleColumns(row, json.loads(stored["params"]), zone_of(stored["timetable"]))
            for stored in row["schedules"]
        }
        given = (row.get("after") or {}).get("params") or {}
        passed = {value.get("from") for value in given.values() if isinstance(value, dict)}
        self.shows_own_date: bool = not leader or (leader.shows_own_date and leader.passes_all_dates(passed, row))
        """False for a follower whose date can differ from the day of the run that it follows."""

    def passes_all_dates(self, passed: set[str | None], follower: StoredRow) -> bool:
        """Return whether a follower has exactly the dates of this job, given the parameters that it takes from it."""
        dated = self._row["rules"]["days"]
        return bool(dated) and passed.issuperset(dated) and len(follower["rules"]["days"]) == len(dated)

    def day_of(self, params: Params, planned_at: str, schedule_id: str | None, step_day: str = "") -> str:
        """Return the column of some work, or '' if it has none.

        `schedule_id` is None if a person has asked for it. `step_day` is the date that its steps work on, if any.
        """
        dates = dates_in({name: params.get(name) or "" for name in self._row["rules"]["days"]})
        own = min((day for day in dates if DATE.fullmatch(day)), default=step_day)
        if own and (self.shows_own_date or not schedule_id or schedule_id in self.schedules):
            return own
        return self.day_of_time(to_seconds(planned_at), schedule_id or "") if planned_at else ""

    def day_of_time(self, time: float, schedule_id: str) -> str:
        """Return the column of a time of its schedule, or of the schedule of the job that it follows."""
        if self._leader and schedule_id not in self.schedules:
            return self._leader.day_of_time(time, schedule_id)
        # The schedule may have been deleted.
        columns = self.schedules.get(schedule_id) or next(iter(self.schedules.values()), None)
        return (columns or ScheduleColumns(self._row, {}, "UTC")).day_of(time)


def zone_of(timetable: str) -> str:
    """Return the time zone of a timetable (JSON)."""
    return str(json.loads(timetable).get("timezone") or "UTC")

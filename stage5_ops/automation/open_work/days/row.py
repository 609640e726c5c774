"""Finds all work of one row of the table of days: recorded, left out, or still to come."""

import json
from collections import defaultdict
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any, NamedTuple, get_args

from common.features.schedules.timing import parse_time
from common.text.timestamps import from_seconds, to_seconds
from stage5_ops.automation.open_work.days.columns import Columns, Params, ScheduleColumns, zone_of
from stage5_ops.automation.open_work.days.gap import Basis, Gap
from stage5_ops.automation.open_work.days.model import NOT_DONE, Day, DayReason, DayState, DayWork
from stage5_ops.automation.open_work.days.recorded import recorded_work
from stage5_ops.automation.open_work.days.store import StoredRow
from stage5_ops.automation.open_work.days.times import ScheduleTimes, View
from stage5_ops.automation.open_work.model import Reason

URGENCY = {state: position for position, state in enumerate(get_args(DayState))}
STATES: dict[DayReason, DayState] = {
    "unknown": "unknown",
    "waiting": "running",
    "not-recorded": "no-record",
    "dropped": "no-record",
    "before-job": "no-record",
    "later": "not-due",
    "schedule-paused": "not-due",
    "no-catch-up": "not-due",
    "no-time": "not-due",
}
"""The state of work without a record; else it is open. Of several reasons for an empty day, the first is shown."""


class _Start(NamedTuple):
    day: str
    planned_at: str
    schedule_id: str


class Row:
    """`leader` is the row of the job that it follows. `sees` says whether the caller may see a time of this job."""

    def __init__(
        self, job_id: str, stored: StoredRow, leader: "Row | None", view: View, sees: Callable[[str], bool]
    ) -> None:
        self.stored = stored
        self.columns: Columns = Columns(stored, leader.columns if leader else None)
        self.leader = leader
        self._view = view
        self.schedules = [
            ScheduleTimes(schedule, stored, self.columns.schedules[schedule["id"]], view)
            for schedule in stored["schedules"]
        ]
        self._work: dict[str, list[DayWork]] = defaultdict(list)
        self._has_date = bool(stored["rules"]["days"])
        self._whole_days: set[str] = set()
        for found in recorded_work(job_id, stored, self.columns, sees, with_runs=view.with_runs):
            self._work[found.day].append(found.work)
            if found.is_whole_day:
                self._whole_days.add(found.day)
        self.noted_days: set[str] = set()
        """The days with times that were left out, and that dts has not turned into records yet."""
        self._add_unstarted()
        if leader and self._follows_successes:
            for day in view.days:
                self._add_waiting(day, leader)

    @property
    def older_not_done(self) -> int:
        """How much work before the table's first day is not done."""
        older = (work for day, pieces in self._work.items() if day < self._view.days[0] for work in pieces)
        return self.stored["older"] + _count_not_done(list(older))

    def work_of(self, day: str) -> list[DayWork]:
        """Return the work of a day, the most urgent first, or else one entry that says why it has none."""
        return self.explained(day, self.found_work(day), self.schedules, self.leader_work(day))

    def found_work(self, day: str) -> list[DayWork]:
        """Return the work of a day in any order, without entries that only explain something."""
        return self._work[day]

    def counts_whole(self, day: str) -> bool:
        """Return whether all scheduled times of this day with equal values do the same work."""
        return self._has_date or day in self._whole_days

    def leader_work(self, day: str) -> list[DayWork] | None:
        """Return that day of the job that it follows: None without one, and empty if that job's days don't count."""
        if not self.stored.get("after"):
            return None
        return self.leader.work_of(day) if self.leader else []

    def explained(
        self, day: str, found: Sequence[DayWork], schedules: Sequence[ScheduleTimes], of_leader: list[DayWork] | None
    ) -> list[DayWork]:
        """Like `work_of`, for the work `found` that these schedules and that work of its leader ask for."""
        if not found:
            return [without_record(self._why_empty(day, schedules, of_leader), count=0)]
        pieces = sorted(found, key=_urgency)
        if self._has_date and len(pieces) < len(schedules) and self._is_dropped(day):
            # The work of the other schedules may have been among the dropped records, so the day must not look done.
            dropped = without_record("dropped", count=0)
            return [*pieces, dropped] if pieces[0]["state"] in NOT_DONE else [dropped, *pieces]
        # A job with many times a day may have lost some of the records of this one.
        is_partial = not self._has_date and self._is_dropped(day)
        return [*pieces, without_record("dropped", count=0)] if is_partial else pieces

    def waiting_work(self, day: str, found: Sequence[DayWork], of_leader: Sequence[DayWork]) -> list[DayWork]:
        """Return the work beyond `found` that has not started, because that of its leader is not done."""
        if not self._follows_successes or self.is_before_job(day):
            return []
        waited_for = [work for work in of_leader if work["state"] in NOT_DONE and not self._has_followed(work, found)]
        missing = sum(work["count"] for work in of_leader) - sum(work["count"] for work in found)
        count = min(missing, _count_not_done(waited_for))
        if count <= 0:
            return []
        if count == _count_not_done(waited_for) and all(map(self._taken_from, waited_for)):
            return [_waiting(work, _count_not_done([work]), self._taken_from(work)) for work in waited_for]
        return [_waiting(waited_for[0], count, {})]

    def cell(self, day: str) -> Day:
        return cell_of(day, self.work_of(day))

    @property
    def _follows_successes(self) -> bool:
        return (self.stored.get("after") or {}).get("when") != "failure"

    def _taken_from(self, followed: DayWork) -> Params:
        """Return the values that the job gets from some work of its leader."""
        given = (self.stored.get("after") or {}).get("params") or {}
        names = {name: value.get("from") for name, value in given.items() if isinstance(value, dict)}
        return {name: followed["params"][there] for name, there in names.items() if there in followed["params"]}

    def _has_followed(self, followed: DayWork, found: Sequence[DayWork]) -> bool:
        """Return whether `found` has the work that this would start, for example after a manual run of the leader."""
        taken = self._taken_from(followed)
        if not (taken and self._has_date and self.columns.shows_own_date):
            return False
        given = (self.stored.get("after") or {}).get("params") or {}
        fixed = {name: value for name, value in given.items() if not isinstance(value, dict)}
        defaults = {name: value for name, value in self.stored["defaults"].items() if name not in given}
        once = self.stored["rules"].get("once")
        asked = {name: value for name, value in {**defaults, **fixed, **taken}.items() if not once or name in once}
        alike = [work for work in found if work["params"] and are_alike(asked, work["params"])]
        # An hourly job does the same work several times a day.
        return any(work["count"] >= followed["count"] or work["state"] == "closed" for work in alike)

    def _add_unstarted(self) -> None:
        """Add the runs that did not start, and have no record yet."""
        for note in map(json.loads, self.stored["notes"]):
            if "member" in note:
                self._add_noted_start(note, note.get("reason", "paused"))
            else:
                self._add_noted_times(note, note.get("reason", "paused"))
        for gap in map(Gap.decode, self.stored["gaps"]):
            self._add_gap(gap)
        for due in self.stored["dueStarts"]:
            if start := self._start_of(due["ended"]):
                reason: DayReason = "not-started" if due["isStuck"] else "waiting"
                reason = "unknown" if self._view.on_hold else reason
                self._work[start.day].append(_planned(reason, start.planned_at, {}, start.schedule_id))
        for schedule in self.schedules:
            for day, times, reason in schedule.unstarted():
                self._add_times(day, schedule.schedule_id, schedule.columns, times, reason)

    def _add_gap(self, gap: Gap) -> None:
        basis = gap.basis
        columns = ScheduleColumns(self.stored, basis.params, zone_of(basis.timetable), basis.zone)
        single = gap.single_times(self._view.calendars)
        days = [(columns.day_of(time), [time]) for time in single or ()]
        if single is None and (timing := self._view.timing(basis.timetable)):
            days += self._view.times(timing, columns, gap.first, gap.last)
        for day, times in days:
            if times:
                self.noted_days.add(day)
                self._add_times(day, gap.schedule, columns, times, gap.reason)

    def _add_noted_times(self, note: dict[str, Any], reason: Reason) -> None:
        schedule = next((stored for stored in self.stored["schedules"] if stored["id"] == note["schedule"]), None)
        if stored_basis := (note.get("pause") or {}).get("basis"):
            basis = Basis.decode(json.loads(stored_basis))
        elif schedule:
            basis = Basis(note["timetable"], job_zone=note.get("zone", ""))
        else:
            return
        if schedule:
            basis = basis.with_values(json.loads(schedule["params"]))
            if not self._view.timing(basis.timetable):
                basis = replace(basis, timetable=schedule["timetable"])
        first, last = parse_time(note["first"]), parse_time(note["last"])
        # A single time may have waited since an earlier timetable.
        self._add_gap(Gap(note["schedule"], basis, first, last, reason, is_exact=first == last))

    def _add_times(
        self, day: str, schedule_id: str, columns: ScheduleColumns, times: Sequence[int], reason: DayReason
    ) -> None:
        """Add one entry for those times of a day that have no record."""
        if not times:
            return
        params = columns.params_at(times[0])
        # For example, a person may have done the work.
        alike = [work for work in self._work[day] if are_alike(params, work["params"])]
        if alike and (columns.has_date or day in self._whole_days):
            return
        recorded = {to_seconds(work["plannedAt"]) for work in alike if work["plannedAt"]}
        if owed := [time for time in times if time not in recorded]:
            self._work[day].append(_planned(reason, from_seconds(owed[0]), params, schedule_id) | {"count": len(owed)})

    def _add_noted_start(self, note: dict[str, Any], reason: DayReason) -> None:
        start = self._start_of(note["ended"])
        if not start:
            return
        params = json.loads(note.get("params") or "{}")
        others = [work for work in self._work[start.day] if work["plannedAt"] == start.planned_at or self._has_date]
        if not any(are_alike(params, work["params"]) for work in others):
            self._work[start.day].append(_planned(reason, start.planned_at, params, start.schedule_id))

    def _start_of(self, ended_json: str) -> _Start | None:
        """Return the start of a follower, given the end of the run that it follows; None if it does no day."""
        ended = json.loads(ended_json)
        if not (ended and (ended.get("planned") or self._has_date)):
            return None
        starter, _, name = ended["startedBy"].partition(":")
        planned_at = ended.get("planned") or ended["at"]
        schedule_id = name if starter == "schedule" else None
        day = (self.leader or self).columns.day_of(json.loads(ended["params"]), planned_at, schedule_id)
        return _Start(day, planned_at, schedule_id or "")

    def _add_waiting(self, day: str, leader: "Row") -> None:
        """Add the work that has not started, because the job that it follows has not done the day."""
        of_leader = leader.work_of(day)
        if self.is_before_job(day):
            return
        if any(work["state"] in NOT_DONE for work in of_leader):
            self._work[day] += self.waiting_work(day, self._work[day], of_leader)
        elif day in leader.noted_days and of_leader[0]["state"] != "running" and not self._work[day]:
            # A person has done a day that a pause has left out. The follower's day is recorded when the pause ends.
            self._work[day].append(without_record("not-started"))

    def _why_empty(self, day: str, schedules: Sequence[ScheduleTimes], of_leader: list[DayWork] | None) -> DayReason:
        if self.is_before_job(day):
            return "before-job"
        if self._is_dropped(day):
            return "dropped"
        reasons = {schedule.why_empty(day) for schedule in schedules}
        if of_leader is not None:
            reasons.add(self._why_not_followed(of_leader))
        # Without a schedule or a leader, the days of a job may be owed by the workflows that have it as a step.
        return next((reason for reason in STATES if reason in reasons), "no-time" if reasons else "not-recorded")

    def _why_not_followed(self, of_leader: Sequence[DayWork]) -> DayReason:
        if not of_leader:
            return "not-recorded"
        first = min(of_leader, key=_urgency)
        if first["state"] == "running":
            return "later"
        if first["state"] == "not-due" and first["reason"]:
            return first["reason"]
        has_succeeded = first["state"] in ("done", "done-twice")
        return "no-time" if has_succeeded and not self._follows_successes else "not-recorded"

    def period_of(self, day: str) -> tuple[float, float]:
        """Return from when until when the runs of a day are planned."""
        periods = [schedule.columns.period_of(day) for schedule in self.schedules]
        if periods:
            return min(start for start, _ in periods), max(end for _, end in periods)
        return self.leader.period_of(day) if self.leader else ScheduleColumns(self.stored, {}, "UTC").period_of(day)

    def is_before_job(self, day: str) -> bool:
        """Return whether all times of a day had passed when the job was created."""
        return self.period_of(day)[1] <= to_seconds(self.stored["createdAt"])

    def _is_dropped(self, day: str) -> bool:
        dropped_until = self.stored["droppedUntil"] / 1000
        return dropped_until > 0 and self.period_of(day)[0] <= dropped_until


def cell_of(day: str, pieces: Sequence[DayWork]) -> Day:
    """Return the cell for some work, of which the most urgent comes first."""
    cell = Day(
        day=day,
        state=pieces[0]["state"],
        reason=pieces[0]["reason"],
        count=sum(work["count"] for work in pieces),
        notDone=_count_not_done(pieces),
        repairable=any(work["choice"] for work in pieces),
    )
    if any(work.get("maybeDone") for work in pieces):
        cell["maybeDone"] = True
    return cell


def _urgency(work: DayWork) -> tuple[int, str, str]:
    return URGENCY[work["state"]], work["plannedAt"] or "", work["reason"] or ""


def without_record(reason: DayReason, count: int = 1) -> DayWork:
    """Return an entry for work that has no record, or with the count 0 one that only explains a day."""
    state = STATES.get(reason, "open")
    return DayWork(
        workId="", state=state, count=count, params={}, plannedAt=None, reason=reason, runs=[], closed=None, choice=None
    )


def _waiting(followed: DayWork, count: int, params: Params) -> DayWork:
    work = without_record("leader", count)
    work["state"] = followed["state"]
    work["params"] = dict(params)
    return work


def _planned(reason: DayReason, planned_at: str, params: Params, schedule_id: str) -> DayWork:
    work = without_record(reason) | {"params": dict(params), "plannedAt": planned_at, "scheduleId": schedule_id}
    if reason == "schedule-paused":
        # Only the times that are still to come in such a pause are not due.
        work["state"] = "open"
    return work


def _count_not_done(pieces: Sequence[DayWork]) -> int:
    # The count of recorded work includes its earlier successes on that day.
    return sum(1 if work["workId"] else work["count"] for work in pieces if work["state"] in NOT_DONE)


def are_alike(one: Params, other: Params) -> bool:
    """Parameters that only one of them has were added or removed meanwhile, which does not change the work."""
    return all(comparable(one[name]) == comparable(other[name]) for name in one.keys() & other.keys())


def comparable(value: object) -> object:
    """Return a form of a parameter's value that is equal whether or not it has passed through Lua."""
    # Lua keeps 14 digits of a number.
    return f"{value:.14g}" if isinstance(value, int | float) else value or None

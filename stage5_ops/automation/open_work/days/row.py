"""Puts the records of a job into the columns of their days, and says why the other days are empty."""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import date, timedelta
from typing import NamedTuple

from common.features.schedules.decision import ON_TIME
from common.features.schedules.stage5 import CalendarLookup
from common.features.schedules.store import StoredSchedule
from common.features.schedules.timing import parse_time
from common.text.timestamps import to_seconds
from stage5_ops.automation.open_work.days.model import NOT_DONE, OTHER_WORK, Day, DayReason, DayWork, ScheduleDays
from stage5_ops.automation.open_work.days.series import Series, labels_of, series_of
from stage5_ops.automation.open_work.days.work import (
    Sees,
    cell_of,
    hour_states,
    recorded_work,
    set_reason,
    urgency,
    without_record,
)
from stage5_ops.automation.open_work.owed.followers import follower_piece, given_by_leader, owes_each_day, zone_of
from stage5_ops.automation.open_work.owed.marks import Times
from stage5_ops.automation.open_work.records import Record
from stage5_ops.automation.open_work.rules.periods import DayCount, first_time_of, hours_of
from stage5_ops.automation.open_work.rules.pieces import Piece
from stage5_ops.automation.open_work.rules.rule_store import StoredRule

WHY_EMPTY: Sequence[DayReason] = ("not-recorded", "later", "schedule-paused", "no-catch-up", "no-time")
"""Of several reasons for an empty day, the first is shown."""


@dataclass(frozen=True, slots=True)
class View:
    """What all rows of one table share."""

    now: float
    calendars: CalendarLookup
    schedule: Callable[[str], StoredSchedule | None]
    due_starts: Mapping[tuple[str, str], bool]
    """See DayStore.due_starts."""
    visible: Collection[str]
    """The jobs that the caller may see."""


class Entry(NamedTuple):
    """Some work in a row, with its piece."""

    piece: Piece
    work: DayWork
    owed_since: str
    """A follower that was created later does not owe it."""
    success: str = ""
    """The run that has done it."""


class Row:
    """The days of one job. `leaders` are the rows of the jobs that it follows, if their days count.

    A month is shown on each of its days.
    """

    def __init__(
        self, stored: StoredRule, records: Iterable[Record], leaders: Sequence[Row], view: View, sees: Sees
    ) -> None:
        self.rule = stored.rule
        self._stored = stored
        leader = self._leader = next(iter(leaders), None)
        self._view = view
        self._sees = sees
        self._created = to_seconds(self.rule.created_at)
        self.series: dict[str, Series] = series_of(self.rule, leader.series if leader else {}, view.calendars, view.now)
        self._series_of_schedule = {
            schedule_id: key for key, series in reversed(self.series.items()) for schedule_id in series.schedule_ids
        }
        self._entries: dict[str, list[Entry]] = defaultdict(list)
        self._work_by_series: dict[tuple[str, str], list[DayWork]] = defaultdict(list)
        self._work_ids: set[str] = set()
        for record in records:
            if record.status:
                self._add_record(record)
        for followed in (entry for row in leaders for entry in row.all_entries()):
            self._add_unstarted(followed)

    def count_open_before(self, day: str) -> int:
        """Return how much of the work that it was given is open, and belongs to an earlier day."""
        first = self._column(day)
        return sum(bool(entry.work["choice"]) for entry in self.all_entries() if entry.piece.period.day < first)

    def work_of(self, day: str, schedule_id: str = "") -> list[DayWork]:
        """Return the work of a day, the most urgent first, or else one entry that says why it has none.

        With `schedule_id`, it is only the work in that row, if the job has this row.
        """
        rows = {series.schedule_ids[0]: key for key, series in self.series.items() if schedule_id}
        rows[OTHER_WORK] = OTHER_WORK
        if schedule_id in rows and len(self.series) > 1:
            return self.work_of_series(day, rows[schedule_id])
        found = sorted((entry.work for entry in self._entries[self._column(day)]), key=urgency)
        if not found:
            return [self._explanation(day, list(self.series.values()))]
        has_several = self.rule.unit == "time" or self.rule.period_type == "hour"
        may_lack_records = has_several or len(found) < len(self.series)
        if not (may_lack_records and self._is_dropped(day)):
            return found
        # The rest of its work may have been among the dropped records, so the day must not look done.
        dropped = without_record("dropped", count=0)
        return [*found, dropped] if found[0]["state"] in NOT_DONE else [dropped, *found]

    def cell(self, day: str, pieces: Sequence[DayWork]) -> Day:
        """Return the cell for some work of a day, of which the most urgent comes first."""
        cell = cell_of(day, pieces)
        if self.rule.period_type == "hour" and cell["count"]:
            cell["hours"] = hour_states(hours_of(date.fromisoformat(day), zone_of(self.rule)), pieces)
        return cell

    def schedule_rows(self, days: Sequence[str]) -> list[ScheduleDays]:
        """Return a row for each of several series, and one for other work if there is any. Faults come first."""
        if len(self.series) < 2:
            return []
        rows = []
        for key, params in {**labels_of(self.rule, self.series), OTHER_WORK: {}}.items():
            cells = [self.cell(day, self.work_of_series(day, key)) for day in days]
            if key != OTHER_WORK:
                rows.append(ScheduleDays(scheduleId=self.series[key].schedule_ids[0], params=params, days=cells))
            elif any(cell["count"] for cell in cells):
                rows.append(ScheduleDays(scheduleId=OTHER_WORK, params=params, days=cells))
        rows.sort(key=lambda row: not any(cell["notDone"] for cell in row["days"]))
        # In another order than its leader's, it would be easy to read the wrong region.
        above = self._leader.schedule_rows(days) if self._leader else []
        places = {row["scheduleId"]: place for place, row in enumerate(above) if row["scheduleId"] != OTHER_WORK}
        return sorted(rows, key=lambda row: places.get(row["scheduleId"], len(above)))

    def all_entries(self) -> list[Entry]:
        """Return the work of all days, for the rows of its followers."""
        return [entry for entries in self._entries.values() for entry in entries]

    def _column(self, day: str) -> str:
        """Return the day of the work that is shown on this one."""
        return f"{day[:7]}-01" if self.rule.period_type == "month" else day

    def _name_input(self, work: DayWork, job_id: str, period: str) -> None:
        if job_id in self._view.visible:
            work["waitsFor"] = job_id
            work["waitsForPeriod"] = period

    def _add_record(self, record: Record) -> None:
        work = recorded_work(record, self._sees)
        if record.status == "waiting" and self._is_overdue(record.piece):
            set_reason(work, "overdue")
        if (waits_for := record.waits_for) and waits_for["state"] != "closed":
            self._name_input(work, waits_for["jobId"], waits_for["period"])
        success = record.fields.get("success", {}).get("run", "")
        owed_since = max(record.open_since, record.piece.planned_at)
        self._add(Entry(record.piece, work, owed_since, success))

    def _add(self, entry: Entry) -> None:
        piece = entry.piece
        self._entries[piece.period.day].append(entry)
        self._work_by_series[piece.period.day, self._row_of(piece)].append(entry.work)
        self._work_ids.add(piece.work_id)

    def _is_overdue(self, piece: Piece) -> bool:
        """Return whether a scheduler should have handled the time of this work by now, or fails to start it."""
        schedule = self.rule.schedule(piece.schedule_id)
        stored = self._view.schedule(piece.schedule_id)
        if not (schedule and stored):
            return False
        time = to_seconds(piece.planned_at)
        is_unhandled = bool(stored.next) and parse_time(stored.next) <= time
        is_late = self._view.now > time + ON_TIME + schedule.timetable.jitter
        return bool(stored.trouble) or (is_unhandled and is_late)

    def _add_unstarted(self, followed: Entry) -> None:
        """Add the work that waits for some work of its leader, or is about to start after it."""
        start_has_failed = self._view.due_starts.get((self.rule.job_id, followed.success))
        # A day that is only queued in a backfill is no fault, but a failed one stays a fault until its repair starts.
        is_only_queued = "inRepair" in followed.work and followed.work["reason"] != "failed"
        is_lacking = followed.work["state"] in NOT_DONE and not is_only_queued
        waits = is_lacking and self.rule.created_at <= followed.owed_since
        piece = follower_piece(self.rule, followed.piece) if waits or start_has_failed is not None else None
        if not (piece and piece.period.day):
            return
        # Only a run of the leader has the values that come from its steps.
        lacks_values = not self.rule.inputs and None in given_by_leader(self.rule, followed.piece.params).values()
        if piece.work_id in self._work_ids or (lacks_values and self._entries[piece.period.day]):
            return
        if waits:
            work = without_record("leader") | {"state": followed.work["state"]}
            self._name_input(work, followed.piece.job_id, followed.piece.period.label or followed.piece.period.day)
        else:
            work = without_record("not-started" if start_has_failed else "waiting")
        work["period"] = piece.period.label
        work["params"] = dict(piece.params) if self._sees(piece.planned_at) else {}
        self._add(Entry(piece, work, followed.owed_since))

    def work_of_series(self, day: str, key: str) -> list[DayWork]:
        """Like `work_of`, for one of `series` or for OTHER_WORK."""
        if found := self._work_by_series[self._column(day), key]:
            return sorted(found, key=urgency)
        if key == OTHER_WORK:
            return [without_record("before-job" if self._is_before_job(day) else "no-time", count=0)]
        return [self._explanation(day, [self.series[key]])]

    def _row_of(self, piece: Piece) -> str:
        """Return the series whose row has this work. After a schedule's values were edited, it stays in that row."""
        if piece.series in self.series:
            return piece.series
        return self._series_of_schedule.get(piece.schedule_id, OTHER_WORK)

    def _explanation(self, day: str, all_series: Sequence[Series]) -> DayWork:
        """Return the entry that says why these series have no work on a day."""
        work = self._why_empty(day, all_series)
        if self.rule.period_type == "month":
            work["period"] = day[:7]
        return work

    def _why_empty(self, day: str, all_series: Sequence[Series]) -> DayWork:
        if self._is_before_job(day):
            # A backfill or a repair of its leader also starts it for such a day.
            if self._leader and "later" in self._reasons(date.fromisoformat(day), all_series):
                return without_record("later", count=0)
            return without_record("before-job", count=0)
        if self._is_dropped(day):
            return without_record("dropped", count=0)
        reasons = set(self._reasons(date.fromisoformat(day), all_series))
        # Without a schedule or a leader, the days of a job may be owed by the workflows that have it as a step.
        work = without_record(min(reasons, key=WHY_EMPTY.index, default="not-recorded"), count=0)
        if work["reason"] == "schedule-paused":
            # Such a day becomes open only when its time has passed.
            work["state"] = "not-due"
        return work

    def _reasons(self, day: date, all_series: Sequence[Series]) -> Iterator[DayReason]:
        column = date.fromisoformat(self._column(str(day)))
        if self.rule.leader and not owes_each_day(self.rule):
            yield "no-time"
        for series in all_series:
            yield from (self._why_not_scheduled(column, times) for times in series.times)
            yield from (self._why_not_followed(day - ahead, key) for key, ahead in series.followed.items())

    def _why_not_scheduled(self, day: date, times: Times) -> DayReason:
        timetable = times.schedule.timetable
        if coming := next(times.of_day(day, after=self._view.now), None):
            stored = self._view.schedule(times.schedule.schedule_id)
            paused = stored.pause_at(self._view.now) if stored else timetable.paused
            is_paused = paused if isinstance(paused, bool) else coming < parse_time(paused)
            return "schedule-paused" if is_paused else "later"
        first = next(times.of_day(day, after=self._created), None)
        if first is None:
            return "no-time"
        was_counted = first >= to_seconds(self._stored.since or self.rule.created_at)
        return "no-catch-up" if was_counted and timetable.catch_up == "none" else "not-recorded"

    def _why_not_followed(self, day: date, key: str) -> DayReason:
        followed = self._leader.work_of_series(str(day), key)[0] if self._leader else without_record(None)
        if followed["state"] == "running" or "inRepair" in followed:
            return "later"
        return followed["reason"] if followed["state"] == "not-due" and followed["reason"] else "not-recorded"

    def _is_dropped(self, day: str) -> bool:
        return day <= self._stored.horizon

    def _is_before_job(self, day: str) -> bool:
        return self.end_of(date.fromisoformat(day)) <= self._created

    def end_of(self, day: date) -> int:
        """Return the time from which the runs of the job work on later days."""
        series = next(iter(self.series.values()), None)
        if series and series.followed and self._leader:
            return self._leader.end_of(day - min(series.followed.values()))
        counts = series.times[0].counts if series and series.times else [DayCount("UTC")]
        return first_time_of(day + timedelta(days=1), counts)

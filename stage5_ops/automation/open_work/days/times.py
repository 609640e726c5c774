"""What the times of a schedule say about days that have no record."""

import json
from bisect import bisect_left, bisect_right
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import groupby, islice, takewhile

from common.domain.errors import InvalidSchedule
from common.features.schedules.decision import ON_TIME
from common.features.schedules.runs import PendingRun
from common.features.schedules.stage5 import CalendarLookup
from common.features.schedules.timing import Timing, jitter_delay, parse_time
from common.text.timestamps import to_seconds
from stage5_ops.automation.open_work.days.columns import ScheduleColumns, parse_timetable
from stage5_ops.automation.open_work.days.model import DayReason
from stage5_ops.automation.open_work.days.store import StoredRow, StoredTimes

MOST_TIMES = 1440
"""How many times without a record are counted on one day."""


@dataclass(frozen=True, slots=True)
class View:
    """What all rows of one table share."""

    days: Sequence[str]
    now: float
    on_hold: bool
    calendars: CalendarLookup
    with_runs: bool
    """Whether work names its runs, which cells don't need."""

    def timing(self, timetable: str) -> Timing | None:
        """Return the times of a timetable (JSON); None if its calendar is gone or this release can't read it."""
        try:
            return parse_timetable(timetable).loaded(self.calendars).timing
        except InvalidSchedule:
            return None

    def times(self, timing: Timing, columns: ScheduleColumns, first: int, last: int) -> Iterator[tuple[str, list[int]]]:
        """Yield the table's days with their times from `first` to `last`. Work with a date has only one a day."""
        for day in self.days:
            if day < columns.day_of(first) or day > columns.day_of(last):
                continue
            start, end = columns.period_of(day)
            of_day = _between(timing, max(start, first), min(end - 1, last))
            yield day, list(islice(of_day, 1 if columns.has_date else MOST_TIMES))


class ScheduleTimes:
    """One schedule of a row."""

    def __init__(self, stored: StoredTimes, row: StoredRow, columns: ScheduleColumns, view: View) -> None:
        self.schedule_id = stored["id"]
        self.columns = columns
        self._stored = stored
        self._row = row
        self._view = view
        self._timing = view.timing(stored["timetable"])
        self._catches_up = stored.get("catchUp") != "none"

    def unstarted(self) -> Iterator[tuple[str, list[int], DayReason]]:
        """Yield the times that have passed, and that have neither a run nor a record yet, with their day."""
        stored, view, timing = self._stored, self._view, self._timing
        waiting = sorted(PendingRun.parse(turn).time for turn in stored["waiting"].split())
        for day, of_day in groupby(waiting, self.columns.day_of):
            times = list(islice(of_day, 1 if self.columns.has_date else None))
            yield day, times, self._reason(is_late=stored["isStuck"])
        if not (timing and stored["next"]) or parse_time(stored["next"]) > view.now:
            return
        for day, times in view.times(timing, self.columns, parse_time(stored["last"]) + 1, int(view.now)):
            late = bisect_left(times, view.now - ON_TIME, key=lambda time: time + self._delay(timing, time))
            due = bisect_right(times, view.now, key=lambda time: time + self._delay(timing, time))
            if self._catches_up:
                yield day, times[:late], self._reason(is_late=True)
            yield day, times[late:due], self._reason(is_late=False)

    def why_empty(self, day: str) -> DayReason:
        """Return why this schedule has left no record for a day."""
        if not self._timing:
            return "not-recorded"
        stored = self._stored
        start, end = self.columns.period_of(day)
        changed_at = to_seconds(stored["updatedAt"])
        is_complete = start >= to_seconds(self._row.get("daysSince") or stored["updatedAt"])
        times = _between(self._timing, max(start, int(to_seconds(stored["createdAt"]))), end - 1)
        first = None if self.columns.is_fixed else next(times, None)
        if first is None:
            had_other_times = stored["createdAt"] != stored["updatedAt"] and changed_at > start
            return "not-recorded" if had_other_times and not is_complete else "no-time"
        paused = json.loads(stored["paused"])
        if paused and first > changed_at and (paused is True or first <= parse_time(stored["since"])):
            return "schedule-paused"
        coming = next(_between(self._timing, max(first, parse_time(stored["last"]) + 1), end - 1), None)
        if coming and stored["next"] and coming + self._delay(self._timing, coming) > self._view.now:
            return "later"
        was_tracked = first >= to_seconds(self._row.get("daysSince") or stored["updatedAt"])
        return "no-catch-up" if was_tracked and not self._catches_up else "not-recorded"

    def _reason(self, *, is_late: bool) -> DayReason:
        if self._view.on_hold:
            return "unknown"
        return "overdue" if is_late else "waiting"

    def _delay(self, timing: Timing, time: int) -> float:
        jitter = self._stored.get("jitter")
        return jitter_delay(self._stored["id"], jitter, time, timing.next(time)) if jitter else 0.0


def _between(timing: Timing, first: int, last: int) -> Iterator[int]:
    return takewhile(lambda time: time <= last, timing.times(first - 1))

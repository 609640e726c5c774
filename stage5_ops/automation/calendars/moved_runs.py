"""`onDayOff`: moves the runs of a day off to the next or the previous working day."""

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import date, datetime, timedelta
from heapq import merge
from itertools import takewhile

from common.features.schedules.cron import Cron
from common.features.schedules.timing import LAST_DAY, MOST_DAYS_OFF, Interval, Timing
from common.text.phrases import phrase
from stage5_ops.automation.calendars.model import Calendar

DAY = timedelta(days=1)
FARTHEST = 92
"""By how many days a run moves at most."""


@dataclass(frozen=True, slots=True)
class MovedRuns:
    """The times of a schedule that moves its runs. They don't depend on where a search begins. Thread-safe."""

    calendar: Calendar
    timing: Timing

    def times(self, after: int) -> Iterator[int]:
        """Yield the times after `after` in order. Runs that meet at the same time become one."""
        timing, end = self.timing, self.timing.start_of(LAST_DAY + DAY) - 1
        last, end = max(after, -1, (timing.start or 0) - 1), end if timing.end is None else timing.end
        if last >= end:
            return
        for time in merge(*(self._times_of(source, last) for source in timing.sources)):
            if time > end:
                return
            if time > last:
                last = time
                yield time

    def run_day(self, day: date) -> date | None:
        """Return the day that gets the runs of `day`; None if there is none within FARTHEST days."""
        return self._open_day(day, DAY if self.timing.on_day_off == "next" else -DAY)

    def change_warning(self, new: Calendar, now: int) -> str:
        """Return a warning if the `new` calendar repeats a run that is over, or moves a coming one into the past."""
        if not self.timing.moves_runs:
            return ""
        timing, changed = self.timing, MovedRuns(new, self.timing)
        plain, today = Timing(timing.sources, timing.zone, timing.excepted), timing.day_of(now)
        old_next, new_next = self.next_day(now), changed.next_day(now)
        if old_next == new_next:
            return ""
        for day in (today + number * DAY for number in range(-FARTHEST, FARTHEST + 1)):
            was, becomes = self.run_day(day), changed.run_day(day)
            if not (was and becomes) or was == becomes:
                continue
            if plain.day_of(plain.next(plain.start_of(day) - 1) or 0) != day:
                continue
            if was < old_next and becomes == new_next:
                text = "the run of {} was due on {}, and now runs again on {}. To prevent that, add {} to `except`"
                return phrase("calendar.runs-again", text, str(day), str(was), str(becomes), str(day))
            if was == old_next and becomes < new_next:
                text = "the run of {} moves from {} to a past time on {}, so it does not run. Start it by hand"
                return phrase("calendar.moved-past", text, str(day), str(was), str(becomes))
        return ""

    def next_day(self, now: int) -> date:
        """Return the day of the next run; date.max if there is none."""
        time = next(self.times(now), None)
        return date.max if time is None else self.timing.day_of(time)

    def _open_day(self, first: date, step: timedelta) -> date | None:
        days = filter(self.calendar.is_working_day, (first + number * step for number in range(FARTHEST + 1)))
        return next((day for day in days if not any(low <= day <= high for low, high in self.timing.excepted)), None)

    def _times_of(self, source: Cron | Interval, after: int) -> Iterator[int]:
        """Yield the times of one expression in order, perhaps beginning before `after`."""
        timing = self.timing
        for day, planned in self._run_days(source, timing.day_of(after)):
            if isinstance(source, Cron):
                # The expression computes them, so that its rules for a change of the clocks apply.
                times = source.daily.times(max(after, timing.start_of(day) - 1))
                yield from takewhile(timing.start_of(day + DAY).__gt__, times)
            else:
                local = (datetime.fromtimestamp(time, timing.zone.info) for time in planned)
                yield from sorted(int(datetime.combine(day, moment.timetz()).timestamp()) for moment in local)

    def _run_days(self, source: Cron | Interval, first: date) -> Iterator[tuple[date, list[int]]]:
        """Yield each day with runs from `first` on, with the planned times that it gets."""
        plain = Timing([source], self.timing.zone, self.timing.excepted)
        # The days off just before `first` may have runs for it.
        earliest = self._open_day(first - DAY, -DAY) or first - FARTHEST * DAY
        after, lost, current = plain.start_of(earliest) - 1, 0, first
        planned: list[int] = []
        while lost < MOST_DAYS_OFF and (time := plain.next(after)) is not None and plain.day_of(time) <= LAST_DAY:
            day = plain.day_of(time)
            target = self.run_day(day)
            if planned and target != current:
                yield current, planned
                planned = []
            if target and target >= first:
                current = target
                planned.append(time)
            lost = 0 if target else lost + 1
            # An expression has the same times on all of its days, so one of each day is enough.
            after = max(time, plain.start_of(day + DAY) - 1) if isinstance(source, Cron) else time
        if planned:
            yield current, planned

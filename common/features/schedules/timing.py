"""Computes the times of a schedule from its expressions or interval, its exceptions, and its start and end."""

import re
from bisect import bisect_right
from collections.abc import Hashable, Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC, date, datetime, timedelta
from datetime import time as clock
from hashlib import blake2b
from heapq import merge
from itertools import islice
from operator import itemgetter
from typing import Protocol

from common.features.schedules.cron import Cron, Zone
from common.text.durations import parse_duration
from common.text.phrases import Phrase
from common.text.timestamps import to_seconds

UNITS = {"s": 1, "m": 60, "h": 3600, "d": 86_400}
LAST_DAY = date(2199, 12, 31)
END_OF_TIME = int(datetime(9000, 1, 1, tzinfo=UTC).timestamp())
"""No schedule has later times. The search for one would pass the year 9999, where dates end."""
MOST_DAYS_OFF = 400
"""If so many times in a row fall on days off, the schedule has no more times: `0 9 * * SUN` may never run."""
_ONE_UNIT = r"[0-9]{1,9}[smhd]"


class WorkingDays(Hashable, Protocol):
    """A calendar of stage 5. `workday` selects one working day of each month. Thread-safe."""

    @property
    def revision(self) -> str: ...

    def first_day(self, day: date, workday: int | None) -> date | None:
        """Return the first day with runs from `day` on; None if there is none until LAST_DAY."""

    def moved_times(self, timing: Timing, after: int) -> Iterator[int]:
        """Yield the times after `after` of a schedule that moves the runs of days off."""

    def skipped_days(self, timing: Timing, after: int, last: int | None) -> list[dict[str, str]]:
        """Return the first days between these times on which it prevents runs, each with the reason."""

    def warnings(self, timing: Timing, now: int, following: Sequence[int]) -> list[str]:
        """Return what may surprise the owner of a schedule with these `following` times."""


@dataclass(frozen=True)
class Interval:
    """A fixed interval: every `seconds`, counted from 1970-01-01T00:00Z plus `offset`."""

    seconds: int
    offset: int = 0

    @property
    def words(self) -> str:
        """The interval in English."""
        unit, size = next((name, size) for name, size in reversed(UNITS.items()) if self.seconds % size == 0)
        name = {"s": "second", "m": "minute", "h": "hour", "d": "day"}[unit]
        count = self.seconds // size
        return f"Every {name}" if count == 1 else f"Every {count} {name}s"

    def times(self, after: int) -> Iterator[int]:
        """The instants later than `after`, seconds since 1970, in order."""
        at = after - (after - self.offset) % self.seconds
        while True:
            at += self.seconds
            yield at


@dataclass(frozen=True)
class Timing:
    """The times of a schedule. Thread-safe."""

    sources: Sequence[Cron | Interval]
    zone: Zone
    excepted: Sequence[tuple[date, date]] = ()
    """Ranges of days without runs (first and last day, in the time zone), sorted."""
    start: int | None = None
    end: int | None = None
    """The first and the last possible time."""
    calendar: WorkingDays | str | None = None
    """A name means that it is not loaded yet."""
    workday: int | None = None
    on_day_off: str | None = None

    @property
    def moves_runs(self) -> bool:
        """Whether the runs of a day off move to a working day."""
        return self.on_day_off in ("next", "previous")

    @property
    def words(self) -> str:
        """The description of all sources in English."""
        return "; ".join(source.words for source in self.sources)

    def times(self, after: int) -> Iterator[int]:
        """Yield the times after `after` in order and without duplicates, in seconds since 1970."""
        if isinstance(self.calendar, str):
            # Otherwise a caller that forgot it would get times on holidays.
            raise TypeError(f"the calendar {self.calendar!r} is not loaded; see Timetable.loaded")
        if self.calendar and self.moves_runs:
            return self.calendar.moved_times(self, after)
        return self._on_working_days(self.calendar, after) if self.calendar else self._on_all_days(after)

    def _on_working_days(self, calendar: WorkingDays, after: int) -> Iterator[int]:
        times, days_off = self._on_all_days(after), 0
        while days_off < MOST_DAYS_OFF and (time := next(times, None)) is not None:
            day = self.day_of(time)
            following = calendar.first_day(day, self.workday)
            if following is None:
                return
            if following == day:
                days_off = 0
                yield time
            else:
                times, days_off = self._on_all_days(max(time, self.start_of(following) - 1)), days_off + 1

    def _on_all_days(self, after: int) -> Iterator[int]:
        last, end = max(after, -1, (self.start or 0) - 1), END_OF_TIME if self.end is None else self.end
        while last < end:
            for time in merge(*(source.times(last) for source in self.sources)):
                if time > end:
                    return
                if excepted_until := self._exception(time):
                    # Skip all times in the exception at once, because there may be many.
                    last = excepted_until
                    break
                if time > last:
                    last = time
                    yield time

    def next(self, after: int) -> int | None:
        """Return the first time after `after`, or None if there are no more."""
        return next(self.times(after), None)

    def day_of(self, time: float) -> date:
        """Return the day of a time in the schedule's zone."""
        return datetime.fromtimestamp(time, self.zone.info).date()

    def start_of(self, day: date) -> int:
        """Return the first second of a day in the schedule's zone."""
        return int(datetime.combine(day, clock(), self.zone.info).timestamp())

    def _exception(self, time: int) -> int | None:
        """Return the last second of the exception that contains `time`, or None."""
        if not self.excepted:
            return None
        day = self.day_of(time)
        # Check all ranges that begin by that day, because an earlier one may be longer.
        before = self.excepted[: bisect_right(self.excepted, day, key=itemgetter(0))]
        last = max((last for _, last in before), default=date.min)
        if last < day:
            return None
        return max(time, self.start_of(last + timedelta(days=1)) - 1)


def jitter_delay(schedule_id: str, jitter: int, time: int, following: int | None) -> float:
    """Return the delay of a run in seconds: a fixed share of `jitter` for each schedule, less than the interval."""
    room = jitter if following is None else min(jitter, following - time)
    share = int.from_bytes(blake2b(schedule_id.encode(), digest_size=4).digest()) / 2**32
    return room * share


def parse_interval(text: str) -> int:
    """Convert a duration like 90s, 15m, 1h30m or 1d to seconds. Raises ValueError."""
    seconds = parse_duration(text)
    if seconds is None:
        raise ValueError(
            Phrase(
                f"{text[:50]!r} is not a duration: write a number and s, m, h or d, like 90s, 15m, 1h30m, 1d",
                "schedule.duration",
                text[:50],
            )
        )
    if not seconds.is_integer():
        raise ValueError(
            Phrase(
                f"{text[:50]!r} has a fraction of a second: write whole seconds, like 90s",
                "schedule.fraction",
                text[:50],
            )
        )
    return int(seconds)


def stored_span(text: str) -> str:
    """Return a duration with one unit, as it is stored: 1h30m becomes 90m. Raises ValueError."""
    if re.fullmatch(_ONE_UNIT, text):
        return text
    seconds = parse_interval(text)
    unit = next(name for name, size in reversed(UNITS.items()) if seconds % size == 0)
    span = f"{seconds // UNITS[unit]}{unit}"
    if not re.fullmatch(_ONE_UNIT, span):
        raise ValueError(f"{text[:50]!r} is too long")
    return span


def format_time(time: int) -> str:
    """Format a time as ISO 8601 in UTC, like 2027-03-28T01:00:00Z."""
    return datetime.fromtimestamp(time, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def parse_time(stamp: str) -> int:
    """Parse an ISO 8601 time. Fractions of a second are dropped."""
    return int(to_seconds(stamp))


def upcoming(timing: Timing, after: int, count: int) -> list[int]:
    """Return the next `count` times."""
    return list(islice(timing.times(after), count))

"""Computes the times of a cron expression. When clocks change, it follows the rules of Debian's cron.

A fixed time that is skipped in spring runs right after the gap. One that is repeated in autumn runs only the first
time. If the minute or the hour begins with `*`, the expression follows real time: skipped times are not made up for,
and times in a repeated hour run twice.
"""

from bisect import bisect_left, bisect_right
from calendar import monthrange
from collections.abc import Iterator
from datetime import UTC, date, datetime
from functools import cached_property, lru_cache
from zoneinfo import ZoneInfo

from cronsim import CronSim, CronSimError

from common.features.schedules.cron_syntax import normalize_cron
from common.text.phrases import Phrase

MINUTE, DAY = 60, 86_400
FIRST_DAY = date(1970, 1, 1).toordinal()
HORIZON = 45 * 366 * DAY
"""Seconds within which every valid expression runs. The rarest is 29 February on a given day of the week: 40 years."""


class Zone:
    """The offsets of a time zone from UTC, in seconds. Thread-safe."""

    def __init__(self, name: str) -> None:
        """Raises ZoneInfoNotFoundError, ValueError."""
        self.info = ZoneInfo(name)
        self._utc = name in ("UTC", "Etc/UTC")

    def offset(self, at: int) -> int:
        """Return the offset at the time `at`, in seconds since 1970."""
        if self._utc:
            return 0
        offset = datetime.fromtimestamp(at, self.info).utcoffset()
        return int(offset.total_seconds()) if offset else 0

    def steady(self, at: int) -> int:
        """Return until when the offset stays the same after `at`, at most a day later."""
        offset, low, high = self.offset(at), at, at + DAY
        if self.offset(high) == offset:
            return high
        while high - low > MINUTE:
            middle = (low + high) // 2 // MINUTE * MINUTE
            low, high = (middle, high) if self.offset(middle) == offset else (low, middle)
        return high


class Cron:
    """An expression in a time zone. Raises ValueError if it is invalid or never runs. Thread-safe."""

    def __init__(self, text: str, zone: Zone) -> None:
        fields = normalize_cron(text)
        self._zone = zone
        never = ValueError(Phrase(f"{text!r} never runs: no month has such a day", "cron.never", text))
        try:
            self._days = CronSim(fields, datetime(2000, 1, 1, tzinfo=UTC))
        except CronSimError:
            # The fields were checked before, so the only possible error is a day like 30 February.
            raise never from None
        hours, minutes = (sorted(values) for values in (self._days.hours, self._days.minutes))
        self._seconds = [3600 * hour + MINUTE * minute for hour in hours for minute in minutes]
        self._real = any(field.startswith("*") for field in fields.split()[:2])
        minute, hour, of_month, _, of_week = fields.split()
        self._time_fields = f"{minute} {hour} * * *"
        self._day_fields = f"0 0 {of_month} * {of_week}"
        if next(self._walls(0, HORIZON), None) is None:
            raise never

    @cached_property
    def words(self) -> str:
        """The expression in English."""
        return str(self._days.explain())

    @cached_property
    def daily(self) -> Cron:
        """The expression with the same times on every day."""
        return Cron(self._time_fields, self._zone)

    def times(self, after: int) -> Iterator[int]:
        """Yield the times after `after` in order, in seconds since 1970."""
        # If the clock changed within the last day, start before the change, to know which times of a repeated hour have
        # already run.
        changed = self._zone.offset(after - DAY) != self._zone.offset(after)
        at = (after - DAY * changed) // MINUTE * MINUTE
        shown = at + self._zone.offset(at)
        last = after
        while True:
            offset, end = self._zone.offset(at), self._zone.steady(at)
            for wall in self._walls(at + offset if self._real else shown, end + offset):
                # Skipped times run right after the gap.
                time = max(at, wall - offset)
                if time > last:
                    last = time
                    yield time
            shown, at = max(shown, end + offset), end
            # Skip the time without runs. If the clock changes near either end, take the offset that skips less.
            wall = next(self._walls(at + min(offset, self._zone.offset(at + DAY)), at + HORIZON), at)
            near = (wall - max(self._zone.offset(wall - DAY), self._zone.offset(wall + DAY))) // MINUTE * MINUTE
            if near > at:
                at, shown = near, near + self._zone.offset(near)

    def _walls(self, first: int, end: int) -> Iterator[int]:
        """Yield the local times of runs from `first` until before `end`, in seconds since 1970 in local time."""
        for day in self._run_days(first // DAY, (end - 1) // DAY):
            for second in self._seconds[bisect_left(self._seconds, first - day * DAY) :]:
                if day * DAY + second >= end:
                    return
                yield day * DAY + second

    def _run_days(self, first: int, last: int) -> Iterator[int]:
        """Yield the days with runs from `first` to `last`, in days since 1970."""
        start, stop = (date.fromordinal(min(FIRST_DAY + day, date.max.toordinal())) for day in (first, last))
        for count in range(12 * start.year + start.month - 1, 12 * stop.year + stop.month):
            if (month := count % 12 + 1) in self._days.months:
                days = _days_in_month(self._day_fields, count // 12, month)
                yield from days[bisect_left(days, first) : bisect_right(days, last)]


@lru_cache(4096)
def _days_in_month(fields: str, year: int, month: int) -> tuple[int, ...]:
    """Return the days that match, in days since 1970. Cached, because trying each day made long lists slow."""
    matches = CronSim(fields, datetime(2000, 1, 1, tzinfo=UTC)).match_day
    days = (date(year, month, day + 1) for day in range(monthrange(year, month)[1]))
    return tuple(day.toordinal() - FIRST_DAY for day in days if matches(day))

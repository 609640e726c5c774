"""The part of this plug-in that schedules call: on which days they run, and why not on others."""

from calendar import monthrange
from collections.abc import Iterator, Sequence
from dataclasses import replace
from datetime import date, timedelta
from functools import lru_cache

from redis import Redis

from common.domain.errors import InvalidCalendar, InvalidSchedule
from common.features.queries.overview import ExpiringCalendar
from common.features.schedules.timing import END_OF_TIME, LAST_DAY, Timing
from common.store.keys import Keys
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from stage5_ops.automation.calendars.expiry import WARN_DAYS, expiry_warning, utc_day
from stage5_ops.automation.calendars.model import WEEKDAYS, Calendar
from stage5_ops.automation.calendars.moved_runs import DAY, FARTHEST, MovedRuns
from stage5_ops.automation.calendars.store import CalendarStore, read_definition

PATIENCE = timedelta(days=4 * 365)
"""How far to search beyond the last listed day. Within that time, long months begin with each day of the week."""
MOST_SKIPPED, MOST_EXAMINED = 50, 1500
"""How many skipped days or ranges a preview lists, and at how many days it looks."""


class WorkingDays:
    """One revision of a calendar. Implements common.features.schedules.timing.WorkingDays. Thread-safe."""

    def __init__(self, name: str, revision: str, calendar: Calendar) -> None:
        self.name, self.revision, self.calendar = name, revision, calendar
        self._last_listed = max([date.min, *calendar.holiday_names, *calendar.workday_names])
        self._months: dict[tuple[int, int], list[date]] = {}

    def first_day(self, day: date, workday: int | None) -> date | None:
        end, month = min(max(day, self._last_listed) + PATIENCE, LAST_DAY), day.replace(day=1)
        while month <= end:
            if found := next((run_day for run_day in self._run_days(month, workday) if run_day >= day), None):
                return found
            month = _next_month(month)
        return None

    def moved_times(self, timing: Timing, after: int) -> Iterator[int]:
        # Without a later working day, the search would try hundreds of times in vain.
        if self.first_day(timing.day_of(min(max(after, 0), END_OF_TIME)), None):
            yield from MovedRuns(self.calendar, timing).times(after)

    def skipped_days(self, timing: Timing, after: int, last: int | None) -> list[dict[str, str]]:
        found: list[dict[str, str]] = []
        plain, previous = replace(timing, calendar=None), ""
        for _ in range(MOST_EXAMINED):
            time = plain.next(after)
            if time is None:
                break
            day = timing.day_of(time)
            moved_to = MovedRuns(self.calendar, timing).run_day(day) if timing.moves_runs else None
            # A day off after the last time may be the reason for that time.
            if last is not None and time > last and not (moved_to and moved_to <= timing.day_of(last)):
                break
            reason = self._why_skipped(day, timing.workday)
            if reason and timing.moves_runs:
                reason = _moved(reason, moved_to)
            if reason and reason == previous and (timing.workday or _follows(day, found[-1])):
                found[-1]["until"] = str(day)
            elif reason and len(found) == MOST_SKIPPED:
                break
            elif reason:
                found.append({"day": str(day), "reason": reason})
            previous, after = reason, max(time, timing.start_of(day + DAY) - 1)
        # A schedule that never runs again would list years of them.
        return found if last is not None else found[:5]

    def warnings(self, timing: Timing, now: int, following: Sequence[int]) -> list[str]:
        # A preview may be for any time.
        now = min(max(now, 0), END_OF_TIME)
        today, until = timing.day_of(now), self.calendar.last_valid_day
        found = [expiry_warning(self.name, until, today)]
        if until and not found[0] and following and timing.day_of(following[-1]) > until:
            text = "times after {} may be wrong: the calendar {} is valid only until then"
            found.append(phrase("calendar.beyond", text, str(until), repr(self.name)))
        return list(filter(None, [*found, self.left_out(timing, now)]))

    def _run_days(self, month: date, workday: int | None) -> list[date]:
        """Return the days with runs in the month of this day."""
        key = month.year, month.month
        if (days := self._months.get(key)) is None:
            every_day = (date(*key, number + 1) for number in range(monthrange(*key)[1]))
            days = self._months[key] = list(filter(self.calendar.is_working_day, every_day))
        if workday is None:
            return days
        return [days[workday - 1 if workday > 0 else workday]] if abs(workday) <= len(days) else []

    def _why_skipped(self, day: date, workday: int | None) -> str:
        """Return the reason, or '' if the day has runs."""
        run_days = self._run_days(day, workday)
        if day in run_days:
            return ""
        if workday and not run_days:
            return phrase("calendar.short-month", "the month has fewer than {} working days", abs(workday))
        # With `workday`, a day off is of interest only if it moves the run.
        if workday and (self.calendar.is_working_day(day) or (day > run_days[0]) == (workday > 0)):
            return _not_the_day(workday)
        if name := self.calendar.name_of(day):
            return phrase("calendar.named-holiday", "holiday: {}", name)
        if day in self.calendar.holiday_names:
            return phrase("calendar.holiday", "holiday")
        return phrase("calendar.weekend", "weekend")

    def left_out(self, timing: Timing, now: float) -> str:
        """Return a warning if the expressions leave out a day of the next year that their author probably means."""
        if timing.moves_runs:
            return ""
        expressions, workday, today = Timing(timing.sources, timing.zone), timing.workday, timing.day_of(now)

        def matches(day: date) -> bool:
            time = expressions.next(expressions.start_of(day) - 1)
            return time is not None and expressions.day_of(time) == day

        for day in self._days_of_a_year(today, workday):
            if workday:
                # Whole months are left out on purpose, as in `0 9 * 1,4,7,10 *`.
                month = (day.replace(day=number + 1) for number in range(monthrange(day.year, day.month)[1]))
                missed = not matches(day) and any(map(matches, month))
            else:
                # Fewer days of the week, as in `0 9 * * MON`, are meant as they are.
                monday = day - day.weekday() * DAY
                missed = day.weekday() > 4 and not matches(day) and all(matches(monday + n * DAY) for n in range(5))
            if missed:
                text = (
                    "it does not run on the working day {} ({}), because its times leave that day out. "
                    "Write * for the days, like '0 9 * * *': the calendar selects them"
                )
                return phrase("calendar.left-out", text, str(day), WEEKDAYS[day.weekday()])
        return "" if workday or timing.on_day_off else self._empty_month(timing, today)

    def _empty_month(self, timing: Timing, today: date) -> str:
        """Return a warning if a month of the next year loses its only day with runs."""
        plain, month = Timing(timing.sources, timing.zone), today.replace(day=1)

        def first_from(day: date) -> date:
            time = plain.next(plain.start_of(day) - 1)
            return LAST_DAY if time is None else plain.day_of(time)

        for _ in range(13):
            day, month = first_from(month), _next_month(month)
            if today <= day < month and not self.calendar.is_working_day(day) and first_from(day + DAY) >= month:
                text = (
                    "{} is a day off, so that month has no run. Set onDayOff (--on-day-off) to next or previous "
                    "to move the run, or to skip if that is intended"
                )
                return phrase("calendar.empty-month", text, str(day))
        return ""

    def _days_of_a_year(self, today: date, workday: int | None) -> Iterator[date]:
        month = today.replace(day=1)
        for _ in range(13):
            yield from (day for day in self._run_days(month, workday) if day >= today)
            month = _next_month(month)


def read_calendar(redis: Redis, keys: Keys, name: str) -> WorkingDays:
    """Return a stored calendar. Raises InvalidSchedule if it is missing or damaged, and Unavailable."""
    stored = read_definition(redis, keys, name)
    if not stored.revision:
        raise InvalidSchedule(no_calendar(name))
    try:
        return _working_days(name, stored.revision, stored.spec_json)
    except InvalidCalendar as error:
        raise InvalidSchedule(f"calendar: {name!r} can't be read back: {error}. Write it again") from None


def expiring_calendars(store: TaskStore) -> list[ExpiringCalendar]:
    """Return the calendars in use that are valid for at most WARN_DAYS more days, the earliest first."""
    today = utc_day(store.now())
    return [
        {
            "name": calendar.name,
            "until": str(calendar.until),
            "expired": calendar.until < today,
            "schedules": calendar.schedules,
        }
        for calendar in CalendarStore(store).in_use(today + WARN_DAYS * DAY)
    ]


def no_calendar(name: str) -> str:
    """Return the error for a schedule whose calendar does not exist."""
    text = "calendar: there is no calendar {}; create it first. `dts calendar list` shows the calendars"
    return phrase("calendar.missing", text, repr(name))


@lru_cache(256)
def _working_days(name: str, revision: str, spec: str) -> WorkingDays:
    """Cached also because lists remember the next times of schedules for the same object."""
    return WorkingDays(name, revision, Calendar.parse(spec))


def _moved(reason: str, day: date | None) -> str:
    if day is None:
        return phrase("calendar.not-moved", "{}; no working day within {} days", reason, FARTHEST)
    return phrase("calendar.moved", "{}; moved to {}", reason, str(day))


def _not_the_day(workday: int) -> str:
    if workday == -1:
        return phrase("calendar.not-last", "not the last working day of the month")
    if workday < 0:
        return phrase("calendar.not-from-end", "not working day {} from the end of the month", -workday)
    return phrase("calendar.not-nth", "not working day {} of the month", workday)


def _follows(day: date, skipped: dict[str, str]) -> bool:
    return str(day - DAY) == skipped.get("until", skipped["day"])


def _next_month(first: date) -> date:
    return (first + 31 * DAY).replace(day=1)

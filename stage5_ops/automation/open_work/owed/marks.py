"""Finds the work whose last time has passed.

A job has a *mark* for each series of its work, like one region. That is the piece of its next time. All pieces from the
mark on are owed as soon as the present schedules have no further time for them. So a changed or replaced schedule can't
lose a day, whatever the change was.
"""

from collections import defaultdict, deque
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import date, timedelta
from functools import lru_cache
from itertools import islice, takewhile
from typing import Any, NamedTuple

from common.features.schedules.stage5 import CalendarLookup
from common.features.schedules.timing import Timing, parse_time
from common.text.timestamps import to_seconds
from stage5_ops.automation.open_work.rules.periods import (
    HOUR,
    DayCount,
    first_time_in,
    first_time_of,
    moved,
    period_at,
    start_in_utc,
)
from stage5_ops.automation.open_work.rules.pieces import Piece, scheduled_piece, under_rule
from stage5_ops.automation.open_work.rules.rule import Rule, RuleSchedule, parse_rule

MOST_TIMES = 20_000
"""How many times of a schedule one update goes through, if each is work of its own."""

Marks = Mapping[str, Any]
"""`Piece.document` of each mark, by its series."""


class Due(NamedTuple):
    """One time of a schedule."""

    time: int
    schedule: RuleSchedule


@dataclass(frozen=True, slots=True)
class Times:
    """The times of a schedule, and how they become periods."""

    schedule: RuleSchedule
    timing: Timing
    counts: Sequence[DayCount]

    def of_day(self, day: date, after: float = 0) -> Iterator[int]:
        """Yield the times whose periods begin on a day."""
        end = first_time_of(day + timedelta(days=1), self.counts)
        return self._between(max(first_time_of(day, self.counts) - 1, after), end)

    def of_period(self, period: str, after: float = 0) -> Iterator[int]:
        """Yield the times that work on an hour, a day or a month."""
        end = first_time_in(moved(period, 1), self.counts)
        return self._between(max(first_time_in(period, self.counts) - 1, after), end)

    def runs_of(self, period: str, after: float = 0) -> list[int]:
        """Return the first two times for a period. If summer time gives a daily schedule two, only the first counts."""
        times = list(islice(self.of_period(period), 2))
        if self._counts_days and times[1:] and times[1] - times[0] >= 23 * HOUR:
            return [time for time in times[:1] if time > after]
        return list(islice(self.of_period(period, after), 2))

    def last_of(self, period: str) -> int | None:
        """Return the last time for a period. A day that summer time has taken from a daily schedule gets its start."""
        if last := deque(self.of_period(period), maxlen=1):
            return last[0]
        start = first_time_in(period, self.counts)
        before, *after = [*islice(self.timing.times(start - 2 * HOUR), 2)] or [start]
        is_skipped = before < start and after and after[0] - before <= 25 * HOUR
        return start if is_skipped and self._counts_days else None

    @property
    def _counts_days(self) -> bool:
        return self.counts[0].type == "date"

    def _between(self, after: float, end: int) -> Iterator[int]:
        return takewhile(lambda time: time < end, self.timing.times(int(after)))


class Progress(NamedTuple):
    """The result of `passed_since`."""

    passed: list[Due]
    """A time for each piece that is owed: its last, or with `once` any that has passed."""
    marks: dict[str, Any]
    next_time: float | None
    """When to look again."""


def times_by_series(rule: Rule, calendars: CalendarLookup, now: float) -> dict[str, list[Times]]:
    """Return the schedules whose period moves. Raises InvalidSchedule if a calendar is gone, and Unavailable."""
    found = defaultdict(list)
    for schedule in rule.schedules if rule.is_dated else ():
        if counts := rule.counts_of(schedule):
            series = scheduled_piece(rule, schedule, now).series
            found[series].append(Times(schedule, schedule.timing(calendars), counts))
    return found


def times_of_series(rule: Rule, calendars: CalendarLookup, piece: Piece) -> list[Times]:
    """Like `times_by_series`, for the series of one piece that has a day."""
    series = series_of_schedules(rule, piece.period.day)
    own = (schedule for schedule in rule.schedules if series[schedule.schedule_id] == piece.series)
    return [Times(each, each.timing(calendars), counts) for each in own if (counts := rule.counts_of(each))]


def series_of_schedules(rule: Rule, day: str) -> Mapping[str, str]:
    """Return the series of each schedule around a day, by the schedule's id."""
    return _series_of_schedules(rule.model_dump_json(), day[:7])


@lru_cache(256)
def _series_of_schedules(rule_json: str, month: str) -> Mapping[str, str]:
    """Cached, because a plan for 50 regions would compute the series of all 50 for each of its runs."""
    rule = parse_rule(rule_json)
    return {each.schedule_id: scheduled_piece(rule, each, start_in_utc(month)).series for each in rule.schedules}


def passed_since(rule: Rule, marks: Marks, calendars: CalendarLookup, now: float) -> Progress:
    """Return the work from the marks on whose times have passed. A series without a mark owes nothing yet."""
    passed: list[Due] = []
    new_marks = dict(marks)
    next_times = []
    for series, schedules in times_by_series(rule, calendars, now).items():
        mark = Piece.parse(marks[series]) if series in marks else None
        until = _last_time_to_visit(rule, mark, schedules, now)
        following = [Due(time, each.schedule) for each in schedules if (time := each.timing.next(int(until)))]
        next_times += [due.time for due in following]
        # After its last time, a schedule would go on tomorrow.
        coming = following or [Due(_tomorrow(each, now), each.schedule) for each in schedules]
        new_mark = min((scheduled_piece(rule, due.schedule, due.time) for due in coming), key=_label)
        new_marks[series] = new_mark.document()
        if mark and rule.unit == "time":
            passed += _times_between(schedules, parse_time(_label(mark)), until)
        elif mark:
            passed += _periods_between(schedules, _label(mark), _label(new_mark), now)
            passed += _begun_period(schedules, mark, _label(new_mark), now) if rule.mode == "once" else []
    return Progress(passed, new_marks, min(next_times, default=None))


def marks_under_rule(old: Rule, new: Rule, marks: Marks, now: float) -> dict[str, Any]:
    """Return the marks for a changed rule. A series with edited values takes over the mark from before the edit."""
    has_other_periods = (old.unit, old.period_type) != (new.unit, new.period_type)
    if not new.is_dated or (has_other_periods and not new.is_removed):
        return {}
    kept = {}
    for piece in sorted((under_rule(new, Piece.parse(mark)) for mark in marks.values()), key=_label, reverse=True):
        if piece.period.label:
            kept[piece.series] = piece
    before = {under_rule(new, scheduled_piece(old, schedule, now)).series for schedule in old.schedules}
    after = {scheduled_piece(new, schedule, now).series for schedule in new.schedules}
    if ended := [kept[series] for series in before - after if series in kept]:
        kept |= dict.fromkeys(after - before - kept.keys(), min(ended, key=_label))
    return {series: piece.document() for series, piece in kept.items()}


def asked_with_other_values(before: Marks, after: Marks) -> list[Piece]:
    """Return the next work of edited series, if a run with the values from before the edit has had its period."""
    pieces = []
    for series, mark in before.items():
        old = Piece.parse(mark)
        new = Piece.parse(after[series])
        if old.series != new.series and _label(new) < _label(old):
            pieces.append(new)
    return pieces


def _label(piece: Piece) -> str:
    return piece.period.label


def _last_time_to_visit(rule: Rule, mark: Piece | None, schedules: Sequence[Times], now: float) -> float:
    if not (mark and rule.unit == "time"):
        return now
    after = parse_time(_label(mark))
    recent = (takewhile(lambda time: time <= now, each.timing.times(after)) for each in schedules)
    return min([now, *(time for times in recent for time in islice(times, MOST_TIMES, MOST_TIMES + 1))])


def _times_between(schedules: Sequence[Times], first: int, last: float) -> Iterator[Due]:
    for each in schedules:
        for time in takewhile(lambda time: time <= last, each.timing.times(first - 1)):
            yield Due(time, each.schedule)


def _tomorrow(times: Times, now: float) -> int:
    """Return a time in the next period."""
    if times.counts[0].type == "date":
        return int(now) + 24 * HOUR
    return first_time_in(moved(period_at(now, times.counts), 1), times.counts)


def _begun_period(schedules: Sequence[Times], mark: Piece, period: str, now: float) -> list[Due]:
    """Return the first time since the mark of a period that has further times. With `once`, that one does it."""
    if period < _label(mark):
        return []
    after = to_seconds(mark.planned_at) - 1 if mark.planned_at else 0
    first = (next(each.of_period(period, after), None) for each in schedules)
    passed = [Due(time, each.schedule) for time, each in zip(first, schedules, strict=True) if time and time <= now]
    return sorted(passed, key=lambda due: due.time)[:1]


def _periods_between(schedules: Sequence[Times], first: str, end: str, now: float) -> Iterator[Due]:
    """Yield the last time of each period from `first` until before `end`."""
    period = first
    last_begun = max(period_at(now, each.counts) for each in schedules)
    while period < end and period <= last_begun:
        times = [Due(time, each.schedule) for each in schedules if (time := each.last_of(period))]
        if times:
            yield max(times, key=lambda due: due.time)
        period = moved(period, 1)

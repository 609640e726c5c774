"""Finds the work that is asked of a job on a day, in the past or in the future."""

from collections.abc import Callable, Iterator
from datetime import date, timedelta
from typing import NamedTuple

from common.features.schedules.stage5 import CalendarLookup
from stage5_ops.automation.open_work.owed.followers import follower_piece, zone_of
from stage5_ops.automation.open_work.owed.marks import Times
from stage5_ops.automation.open_work.rules.periods import DayCount, first_period_from, first_time_in, moved
from stage5_ops.automation.open_work.rules.pieces import Moment, Piece, piece_of, scheduled_piece
from stage5_ops.automation.open_work.rules.rule import Rule


class Expected(NamedTuple):
    """A piece of work that a schedule asks for, directly or through leaders."""

    time: int
    """The last time that asks for it. It is 0 if no schedule does; then the job has a piece for each period."""
    piece: Piece


class ExpectedWork:
    """Use it for one call, because it keeps its results.

    Raises InvalidSchedule if a calendar is gone, and Unavailable.
    """

    def __init__(self, rule_of: Callable[[str], Rule], calendars: CalendarLookup) -> None:
        self._rule_of = rule_of
        self._calendars = calendars
        self._known: dict[tuple[str, date], list[Expected]] = {}

    def of_day(self, rule: Rule, day: date) -> list[Expected]:
        """Return the pieces whose periods begin on this day, in their order."""
        if (rule.job_id, day) not in self._known:
            # The empty list ends a circle.
            self._known[rule.job_id, day] = []
            by_time = sorted(self._find(rule, day), key=lambda expected: expected.time)
            last = {expected.piece.work_id: expected for expected in by_time if expected.piece.period.day == str(day)}
            self._known[rule.job_id, day] = sorted(last.values(), key=lambda expected: expected.piece.period.label)
        return self._known[rule.job_id, day]

    def _find(self, rule: Rule, day: date) -> Iterator[Expected]:
        if not rule.has_periods or (rule.period_type == "month" and day.day != 1):
            return
        yield from self._scheduled(rule, day)
        for job_id in rule.inputs.jobs if rule.inputs else ():
            leader = self._rule_of(job_id)
            for time, of_leader in (
                each for near in leader_days(rule, leader, day) for each in self.of_day(leader, near)
            ):
                if piece := follower_piece(rule, of_leader):
                    yield Expected(time, piece)
        if not (rule.schedules or rule.inputs):
            yield from _each_period(rule, day)

    def _scheduled(self, rule: Rule, day: date) -> Iterator[Expected]:
        for schedule in rule.schedules:
            if counts := rule.counts_of(schedule):
                times = Times(schedule, schedule.timing(self._calendars), counts)
                due = times.of_day(day) if rule.unit == "time" else map(times.last_of, _periods_of(day, counts[0]))
                yield from (Expected(time, scheduled_piece(rule, schedule, time)) for time in due if time)


def leader_days(follower: Rule, leader: Rule, day: date) -> list[date]:
    """Return the days of a leader whose work can be an input for the follower's periods that begin on this day."""
    offset = follower.inputs.offset if follower.inputs else 0
    if follower.period_type == "month":
        month = moved(str(day)[:7], -offset)
        first = date.fromisoformat(f"{month}-01")
        last = date.fromisoformat(f"{moved(month, 1)}-01") - timedelta(days=1)
    else:
        first = last = day - timedelta(offset if follower.period_type == "date" else round(offset / 24))
    has_other_midnight = leader.period_type == "hour" and (offset or zone_of(leader) != zone_of(follower))
    margin = 1 if has_other_midnight or follower.step_days else 0
    return [first + timedelta(days) for days in range(-margin, (last - first).days + margin + 1)]


def _periods_of(day: date, count: DayCount) -> Iterator[str]:
    period = first_period_from(day, count)
    end = first_period_from(day + timedelta(days=1), count)
    while period < end:
        yield period
        period = moved(period, 1)


def _each_period(rule: Rule, day: date) -> Iterator[Expected]:
    zone = zone_of(rule)
    counts = rule.counts_for({}, zone) or [DayCount(zone, 0, rule.period_type)]
    for period in _periods_of(day, counts[0]):
        time = first_time_in(period, counts)
        values = rule.values_at(time, zone, {})
        values |= {name: period for name in rule.days if not values[name]}
        if piece := piece_of(rule, values, Moment(time, zone)):
            yield Expected(0, piece)

"""Finds out which scheduled work a run with unusual values may have done."""

from collections.abc import Collection
from contextlib import suppress
from datetime import date

from common.domain.errors import InvalidSchedule
from common.features.schedules.stage5 import CalendarLookup
from stage5_ops.automation.open_work.owed.marks import Times, series_of_schedules
from stage5_ops.automation.open_work.rules.pieces import Period, Piece, make_piece
from stage5_ops.automation.open_work.rules.rule import Rule


def series_asking(rule: Rule, period: Period, calendars: CalendarLookup) -> set[str]:
    """Return the series of the schedules that have a time on the day of a period. Raises Unavailable."""
    series = series_of_schedules(rule, period.day)
    found = set()
    for schedule in rule.schedules:
        # A schedule whose calendar is gone has no times.
        with suppress(InvalidSchedule):
            counts = rule.counts_of(schedule)
            times = Times(schedule, schedule.timing(calendars), counts)
            if not counts or any(times.of_day(date.fromisoformat(period.day))):
                found.add(series[schedule.schedule_id])
    return found


def meant_series(rule: Rule, piece: Piece, scheduled: Collection[str]) -> str | None:
    """Return the one of these series that some work has the keys of, like Europe for a run with another batch size.

    Returns None if it may be any of them. A run from before the job had `region` may have done all regions.
    """
    series = make_piece(rule, piece.params, piece.period, chosen=()).series
    has_all_keys = all(name in piece.params for name in rule.keys if name in rule.defaults)
    return series if has_all_keys and series in scheduled else None

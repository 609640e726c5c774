"""Finds the series of a job's work, like one for each region. A job with several has a row for each."""

from collections import Counter
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import date, timedelta
from typing import Any

from common.domain.errors import InvalidSchedule
from common.features.schedules.stage5 import CalendarLookup
from stage5_ops.automation.open_work.owed.followers import follower_piece
from stage5_ops.automation.open_work.owed.marks import Times, times_by_series
from stage5_ops.automation.open_work.rules.pieces import Piece, scheduled_piece
from stage5_ops.automation.open_work.rules.rule import Rule


@dataclass(slots=True)
class Series:
    """The same work on all days, and what asks for it."""

    sample: Piece
    """Its work at the present time."""
    schedule_ids: list[str] = field(default_factory=list)
    """The job's own schedules and those of its leader. The first one names the row."""
    times: list[Times] = field(default_factory=list)
    followed: dict[str, timedelta] = field(default_factory=dict)
    """The series of its leader that start it, each with how far its own day is ahead."""


def series_of(rule: Rule, of_leader: Mapping[str, Series], calendars: CalendarLookup, now: float) -> dict[str, Series]:
    """Return the series that the job's schedules and its leader ask for, by `Piece.series`. Raises Unavailable."""
    found: dict[str, Series] = {}
    for schedule in rule.schedules:
        piece = scheduled_piece(rule, schedule, now)
        found.setdefault(piece.series, Series(piece)).schedule_ids.append(schedule.schedule_id)
    # A schedule whose calendar is gone reports that itself.
    with suppress(InvalidSchedule):
        for key, times in times_by_series(rule, calendars, now).items():
            found[key].times = times
    for key, followed in of_leader.items():
        if own := follower_piece(rule, followed.sample):
            series = found.setdefault(own.series, Series(own))
            series.schedule_ids += followed.schedule_ids
            series.followed[key] = timedelta() if rule.period_type == "month" else _days_ahead(own, followed.sample)
    return found


def labels_of(rule: Rule, all_series: Mapping[str, Series]) -> dict[str, dict[str, Any]]:
    """Return for each series the values that tell it from all others, or none."""
    samples = {key: series.sample.params for key, series in all_series.items()}
    steady = sorted(rule.defaults.keys() - rule.days)
    differing = [name for name in steady if len({repr(params[name]) for params in samples.values()}) > 1]
    labels = {
        key: {name: params[name] for name in differing if params[name] not in (None, "", [])}
        for key, params in samples.items()
    }
    uses = Counter(map(repr, labels.values()))
    return {key: label if uses[repr(label)] == 1 else {} for key, label in labels.items()}


def _days_ahead(own: Piece, followed: Piece) -> timedelta:
    if not (own.period.day and followed.period.day):
        return timedelta()
    return date.fromisoformat(own.period.day) - date.fromisoformat(followed.period.day)

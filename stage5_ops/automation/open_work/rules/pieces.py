"""Piece: the work of one run, which is a job, a period and the values of its keys."""

import json
from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from typing import Any, Self

from common.features.schedules.timing import format_time
from common.features.stage5.jobs.periods import type_of_label
from common.text.formatting import compact_json
from common.text.timestamps import from_seconds
from dts_client.param_texts import as_text
from stage5_ops.automation.open_work.rules.periods import (
    DayCount,
    dates_among,
    day_at,
    day_of,
    distance,
    items_of,
    period_at,
    shifts_in,
    start_in_utc,
)
from stage5_ops.automation.open_work.rules.rule import Params, Rule, RuleSchedule, digest

PLAIN_ID = "d0000000000000000"
"""The id of work without a period and keys. scripts/pieces.lua gives it to the runs of plain schedules."""


@dataclass(frozen=True, slots=True)
class Period:
    """Which hour, day, month or time a run works on. The label is '' if only its keys tell it from other work."""

    label: str = ""
    day: str = ""
    """Its column in the table of days, or ''."""
    is_due_time: bool = False
    """Whether it only says when the run was due. A date with the same label may be other work."""


@dataclass(frozen=True, slots=True)
class Piece:
    """Make one with `piece_of`. Runs and records store its `document`."""

    job_id: str
    work_id: str
    keying: str
    """`Rule.keying` when it was made. The scripts refuse a piece with an older one."""
    period: Period
    params: Params
    chosen: tuple[str, ...]
    """The parameters that differed from their defaults. A later default does not change them."""
    series: str
    """Equal for the same work on other days, like all payouts for one region."""
    variant: str
    """With `repair: last`: differs if a newer success may have been other work."""
    planned_at: str = ""
    schedule_id: str = ""

    def document(self) -> dict[str, Any]:
        """Return it for the scripts. The parameters stay text there, because Lua would round their numbers."""
        period = self.period
        fields = {
            "job": self.job_id,
            "id": self.work_id,
            "keying": self.keying,
            "period": period.label,
            "day": period.day,
            "isDueTime": period.is_due_time,
            "position": period.day and str(int(start_in_utc(period.label or period.day) * 1000)),
            "params": compact_json(self.params),
            "chosen": " ".join(self.chosen),
            "series": self.series,
            "variant": self.variant,
            "plannedAt": self.planned_at,
            "schedule": self.schedule_id,
        }
        return {name: value for name, value in fields.items() if value}

    @classmethod
    def parse(cls, stored: Mapping[str, Any]) -> Self:
        """Read a `document`, or the record that has its fields."""
        return cls(
            stored["job"],
            stored["id"],
            stored.get("keying", ""),
            Period(stored.get("period", ""), stored.get("day", ""), stored.get("isDueTime", False)),
            json.loads(stored.get("params", "{}")),
            tuple(stored.get("chosen", "").split()),
            stored.get("series", ""),
            stored.get("variant", ""),
            stored.get("plannedAt", ""),
            stored.get("schedule", ""),
        )


@dataclass(frozen=True, slots=True)
class Moment:
    """When a run is started, and by which schedule."""

    time: float
    """The time from which it counts `today`, in seconds since 1970."""
    zone: str = ""
    planned: float = 0
    """Its scheduled time, or that of the run that it follows; 0 without one."""
    schedule_id: str = ""
    day: str = ""
    """For a follower: the day of the run that it follows."""

    @classmethod
    def scheduled(cls, schedule: RuleSchedule, time: float) -> Self:
        return cls(time, schedule.timetable.timezone, time, schedule.schedule_id)


def piece_of(rule: Rule, params: Params, moment: Moment) -> Piece | None:
    """Return the work of a run with these values, which have real dates.

    Returns None for a manual run of a job that needs a scheduled time, because that does none of its work.
    """
    period = _period_of(rule, params, moment)
    if rule.unit and not period.label:
        return None
    planned_at = from_seconds(moment.planned) if moment.planned else ""
    return make_piece(rule, params, period, _chosen(rule, params, period), planned_at, moment.schedule_id)


def scheduled_piece(rule: Rule, schedule: RuleSchedule, time: float) -> Piece:
    """Return the work of one time of a schedule."""
    moment = Moment.scheduled(schedule, time)
    piece = piece_of(rule, rule.values_at(time, moment.zone, schedule.params), moment)
    assert piece  # noqa: S101 - it has a scheduled time
    return piece


def under_rule(rule: Rule, old: Piece) -> Piece:
    """Return work from an earlier rule with the id that it has now."""
    if old.keying == rule.keying and old.job_id == rule.job_id:
        return old
    label = min(dates_among(old.params, rule.days), default="")
    is_same = label == old.period.label and not old.period.is_due_time
    period = _labelled(rule, label, rule.zone_for(old.params)) if label and not is_same else old.period
    if rule.mode == "once" and not rule.days:
        period = Period(day=old.period.day)
    piece = make_piece(rule, old.params, period, old.chosen, old.planned_at, old.schedule_id)
    # No new run must be taken for such work.
    return (
        replace(piece, work_id="d" + digest(rule.keying, period.label, old.params)) if lacks_key(rule, old) else piece
    )


def lacks_key(rule: Rule, old: Piece) -> bool:
    """Return whether `once` can't tell which work this was, as after a parameter was renamed."""
    may_be_renamed = not old.params.keys() <= {*rule.defaults, *_dates_of(old.params)}
    missing = [name for name in rule.keys if name not in old.params]
    lacks_value = any(may_be_renamed or rule.defaults.get(name) is None for name in missing)
    lacks_day = bool(rule.days) and (not old.period.label or old.period.is_due_time)
    return rule.mode == "once" and (lacks_value or (lacks_day and not dates_among(old.params, rule.days)))


def make_piece(  # noqa: PLR0917
    rule: Rule, params: Params, period: Period, chosen: Collection[str], planned_at: str = "", schedule_id: str = ""
) -> Piece:
    """Return the piece with this period. Without `once`, the `chosen` parameters count like keys."""
    names = {*rule.keys, *(() if rule.mode == "once" else chosen)}
    key = {name: _text(rule, name, params, period) for name in sorted(names)}
    if rule.mode == "once":
        # Further dates count only by their distance from the period, and only if that is not the usual one.
        key |= {name: _text(rule, name, params, period) for name in rule.days if name in chosen}
    is_plain = not (rule.keying or period.label or key)
    work_id = PLAIN_ID if is_plain else "d" + digest(rule.keying, period.label, period.is_due_time, key)
    changing = () if rule.is_dated else (*rule.dates, *rule.passed)
    series = digest({name: text for name, text in key.items() if name not in changing})
    variant = "" if rule.is_dated else digest(period.label, [params.get(name) for name in changing])
    chosen = tuple(sorted(chosen))
    return Piece(rule.job_id, work_id, rule.keying, period, params, chosen, series, variant, planned_at, schedule_id)


def _period_of(rule: Rule, params: Params, moment: Moment) -> Period:
    if dates := dates_among(params, rule.days):
        return _labelled(rule, min(dates), moment.zone)
    if rule.step_days:
        counts = rule.step_counts(moment.zone)
        return Period(period_at(moment.time, counts), str(day_at(moment.time, counts)))
    if not (rule.is_dated and moment.planned):
        return Period()
    day = moment.day or str(day_at(moment.planned, [DayCount(moment.zone or "UTC")]))
    if not rule.unit:
        return Period(day=day)
    return Period(day if rule.unit == "day" else format_time(int(moment.planned)), day, is_due_time=True)


def _labelled(rule: Rule, label: str, zone: str) -> Period:
    return Period(label, day_of(label, rule.timezone or zone or "UTC"))


def _chosen(rule: Rule, params: Params, period: Period) -> list[str]:
    return [name for name in params if name in rule.defaults if _text(rule, name, params, period) != _usual(rule, name)]


def _text(rule: Rule, name: str, params: Params, period: Period) -> str:
    """Return the value of a key. A date that moves is given as its distance from the period, like [0,1]."""
    if name not in params:
        return _usual(rule, name)
    if name in rule.days and (dates := dates_among(params, [name])):
        return as_text([distance(period.label or period.day, label) for label in dates])
    return _plain_text(params[name])


def _usual(rule: Rule, name: str) -> str:
    """Return `_text` of a parameter's default."""
    if name not in rule.days:
        return _plain_text(rule.defaults.get(name))
    earliest = min((shift for other in rule.days for shift in shifts_in(rule.defaults.get(other))), default=0)
    return as_text([shift - earliest for shift in shifts_in(rule.defaults.get(name))] or [0])


def _plain_text(value: object) -> str:
    """The numbers 1 and 1.0 are the same value. So are all empty ones, and two lists with the same items."""
    items = [int(item) if isinstance(item, float) and item.is_integer() else item for item in items_of(value)]
    return as_text(sorted(items, key=as_text) if items[1:] else next(iter(items), None))


def _dates_of(params: Params) -> list[str]:
    return [name for name, value in params.items() if type_of_label(value)]
